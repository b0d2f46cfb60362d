"""Runs the commands of the README's first screen and of doc/coming-from-minio.md, as they are written.

They run in a network namespace and with a home directory of their own, so the pages' ports and paths are free.
"""

import os
import re
import textwrap
from pathlib import Path

import pytest

from tests.clients import tools
from tests.clients.machine import COMMANDS_S, MC
from tests.support.cluster import until
from tests.support.minio_start import MINIO
from tests.support.packages import programs

pytestmark = [pytest.mark.cluster, pytest.mark.long]
ROOT = Path(__file__).parents[2]


def command_blocks(page):
    """Returns the indented blocks of a page, grouped by the heading of their section. The first heading is ""."""
    parts = re.split(r"^## (.*)\n", (ROOT / page).read_text(), flags=re.MULTILINE)
    return {
        heading: [textwrap.dedent(block) for block in re.findall(r"(?<=\n\n)(?:    .*\n)+", f"\n{text}")]
        for heading, text in zip(["", *parts[1::2]], parts[::2], strict=True)
    }


def test_the_first_screen_of_the_readme_uploads_a_file(machine):
    machine.path.insert(1, tools.python_with("s3").parent)
    blocks = command_blocks("README.md")
    start, tests = blocks[""][0].splitlines()
    assert tests.startswith("./bin/runtests ")
    process, output = machine.start(start)
    until(lambda: "Show the settings" in output.read_text() or process.poll() is not None, "the banner")
    assert process.poll() is None, output.read_text()
    printed = machine.run("".join(blocks["The first upload"]))
    assert re.search(r"^README\.md$", printed, re.MULTILINE) and "Health: OK" in printed
    assert process.wait(COMMANDS_S) == 0


def test_coming_from_minio_moves_a_bucket_and_a_user_and_takes_over_the_port(machine):
    programs({"curl": "curl"})
    machine.path[1:1] = [tools.from_conda_forge("minio", MINIO).parent, tools.from_conda_forge("mc", MC).parent]
    body = os.urandom(20_000_000)
    (machine.home / "cat.jpg").write_bytes(body)
    minio, output = machine.start(
        "env MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=your-root-password "
        "minio server ~/minio --address 127.0.0.1:9000 --console-address 127.0.0.1:9001"
    )
    until(lambda: "API: " in output.read_text(), "MinIO")
    machine.run("""
        export MC_HOST_before=http://admin:your-root-password@127.0.0.1:9000
        mc ready before
        mc mb --with-versioning before/photos
        mc anonymous set download before/photos
        mc ilm rule add --noncurrent-expire-days 30 before/photos
        mc quota set before/photos --size 10GiB
        mc admin user add before app app-secret
        mc admin policy attach before readwrite --user app
        mc cp --attr 'Animal=cat' ~/cat.jpg before/photos/2024/cat.jpg
    """)

    steps = [blocks for heading, blocks in command_blocks("doc/coming-from-minio.md").items() if heading[:1].isdigit()]
    *before, last = [block for blocks in steps for block in blocks]
    assert "objstore down" in last
    stop_minio = f"kill {minio.pid}; while curl --silent --output /dev/null http://127.0.0.1:9000/; do :; done\n"
    check = """
        MC_HOST_app=http://app:app-secret@127.0.0.1:9000 mc stat app/photos/2024/cat.jpg
        curl --fail -o ~/back.jpg http://127.0.0.1:9000/photos/2024/cat.jpg
    """
    printed = machine.run(
        "".join([*before, stop_minio, last, check, "objstore bucket show photos; mc ilm rule export old/photos"])
    )
    assert (machine.home / "back.jpg").read_bytes() == body
    assert re.search(r"X-Amz-Meta-Animal *: cat", printed) and re.search(r"Content-Type *: image/jpeg", printed)
    assert "10 GiB" in printed and '"NoncurrentDays":30' in printed
