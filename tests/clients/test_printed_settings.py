"""Runs what `objstore up` and `objstore env` print, exactly as printed, with the real clients."""

import sys
from pathlib import Path

import pytest

from tests.clients import tools
from tests.clients.machine import MC

pytestmark = [pytest.mark.cluster, pytest.mark.long]
STORE = "~/objstore-data"


@pytest.mark.parametrize(
    ("has_aws", "options", "bucket"),
    [(False, "", "first-bucket"), (True, "", "first-bucket"), (True, "--buckets site:public,photos", "photos")],
)
def test_the_upload_line_of_the_banner_uploads_a_file(machine, has_aws, options, bucket):
    own = Path(sys.executable).parent
    search = f"{own}:{tools.python_with('s3').parent}" if has_aws else own
    if has_aws:
        machine.path.insert(1, tools.python_with("s3").parent)
    lines = machine.run(f"PATH={search} objstore up {STORE} --dev --detach {options}").splitlines()
    upload = lines[lines.index("Upload a file:") + 1]
    assert len(lines) <= 15 and ("aws " in upload) is has_aws
    machine.run(upload)
    machine.run(f"objstore cp --cluster {STORE} objstore:{bucket}/os-release ~/back; cmp ~/back /etc/os-release")


@pytest.mark.parametrize("options", ["", "--tls-self-signed"])
def test_five_clients_work_with_the_printed_settings(machine, options):
    found = tools.install()
    machine.path[1:1] = [tools.python_with("s3").parent, found.swift.parent, tools.from_conda_forge("mc", MC).parent]
    keys = "OBJSTORE_ACCESS_KEY=minioadmin OBJSTORE_SECRET_KEY='a $ecret:with@signs/'"
    machine.run(f"{keys} objstore up {STORE} --dev --detach --buckets box {options}")
    # Each client downloads the object that the previous one has uploaded.
    machine.run(f"""
        eval "$(objstore env {STORE})"
        cd
        aws s3 cp /etc/os-release s3://box/1
        rclone copyto objstore:box/1 1; rclone copyto 1 objstore:box/2
        s3cmd get s3://box/2 2; s3cmd put 2 s3://box/3
        mc cp objstore/box/3 3; mc cp 3 objstore/box/4
        swift download box 4; swift upload box 4 --object-name 5
        aws s3 cp s3://box/5 5
        cmp 5 /etc/os-release
    """)
