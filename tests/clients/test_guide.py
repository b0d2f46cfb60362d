"""Runs the commands of doc/guide.md as they are printed, and checks what the text promises.

Each machine has its own network, mounts and home directory. Its drives are tmpfs mounts at the guide's paths.
"""

import re
from contextlib import ExitStack

import pytest

from tests.clients import tools
from tests.clients.machine import COMMANDS_S, ROOT, Machine
from tests.clients.test_first_pages import command_blocks
from tests.support.cluster import until
from tests.support.namespaces import Network, why_not
from tests.support.packages import programs

pytestmark = [pytest.mark.cluster, pytest.mark.long]
GUIDE = {heading: "".join(blocks) for heading, blocks in command_blocks("doc/guide.md").items() if blocks}
SEVERAL = "Several machines"
STATUS = "objstore status ~/objstore-data || true\n"


class Reader:
    """Types the guide's commands on one machine, and keeps the variables that they export."""

    def __init__(self, machine):
        self.machine = machine
        self.unread = set(GUIDE)
        self._exports = ""

    def follow(self, heading, before=None):
        """Runs the commands of a section. `objstore status` may exit with 3, which the guide describes.

        before: The beginning of a command, and a line to run before that command.
        """
        self.unread.remove(heading)
        script = GUIDE[heading].replace(before[0], f"{before[1]}\n{before[0]}") if before else GUIDE[heading]
        printed = self.run(re.sub(r"(?m)^objstore status\b.*", r"\g<0> || [ $? = 3 ]", script))
        self._exports += "".join(re.findall(r"(?m)^export .*\n", GUIDE[heading]))
        return printed

    def run(self, script):
        return self.machine.run(self._exports + script)

    def wait_for(self, text, script=STATUS):
        until(lambda: text in self.run(script), f"{text!r} from {script}", COMMANDS_S, poll_s=2)


def mount_drives(machine, names):
    if any(path.resolve().is_relative_to("/mnt") for path in (ROOT, machine.home)):
        pytest.skip("the guide's drives would hide /mnt, which has the checkout or the temporary directory")
    machine.isolate()
    machine.run("mount -t tmpfs none /mnt")
    for name in names:
        mount_empty_drive(machine, name)


def mount_empty_drive(machine, name):
    machine.run(f"mkdir -p /mnt/{name}; mount -t tmpfs -o size=1G none /mnt/{name}")


def start_other_store(machine):
    """Starts the store to which the guide replicates, and prepares the bucket and the files that its text describes."""
    machine.run(
        """echo '127.0.0.1 localhost backup.example.com' > ~/hosts; mount --bind ~/hosts /etc/hosts
        echo 6b1f0c2d9e4a7385 > ~/backup-secret"""
    )
    process, _ = machine.start(
        "env OBJSTORE_ACCESS_KEY=backup OBJSTORE_SECRET_KEY_FILE=$HOME/backup-secret objstore up ~/other --dev"
        " --no-console --port 9000 --node-port 7200 --tls-self-signed --tls-names backup.example.com"
    )
    until(lambda: (machine.home / "other/etc/tls/ca.crt").exists(), "the other store's certificate", COMMANDS_S)
    machine.run(
        f"""objstore ready ~/other --wait {COMMANDS_S - 20}
        objstore bucket create photos --versioning --cluster ~/other
        cp ~/other/etc/tls/ca.crt ~/backup-ca.crt"""
    )
    return process


def back_up(reader):
    """Follows the section on backups. A reader takes longer to reach the import than the first copy takes."""
    other = start_other_store(reader.machine)
    copied = "until objstore replicate verify photos > /dev/null; do sleep 1; done"
    printed = reader.follow("Back up", before=("objstore import", copied))
    assert "before-cleanup" in printed
    reader.run(
        "cmp README.md /mnt/backup/photos/README.md; objstore cp objstore:restored/README.md ~/r; cmp README.md ~/r"
    )
    versions = [reader.run(f"objstore versions {bucket}/README.md") for bucket in ("photos", "restored")]
    assert len(versions[0].splitlines()) == len(versions[1].splitlines()) >= 5
    reader.run("objstore replicate remove photos --all")
    other.terminate()


def test_one_machine_goes_through_the_guide(machine):
    programs({"rsync": "rsync"})
    machine.path.insert(1, tools.python_with("s3").parent)
    mount_drives(machine, ["a", "b", "c", "d", "e", "backup"])
    reader = Reader(machine)
    read_back = "rm -f ~/back; objstore cp objstore:photos/README.md ~/back; cmp README.md ~/back"

    started = reader.follow("Start")
    assert "http://127.0.0.1:8080" in started and "https://" in started
    assert re.search(r"^README\.md$", started, re.MULTILINE) and "Health: OK" in started

    assert "admin:app" in reader.follow("Add users")
    assert "family:ann" not in reader.run("objstore user list ~/objstore-data")

    back_up(reader)
    reader.run(read_back)

    machine.run("umount -l /mnt/b")
    reader.wait_for("Health: DEGRADED")
    assert "n1/b" in reader.follow("Replace a failed drive")
    reader.run(read_back)
    mount_empty_drive(machine, "b")
    reader.wait_for("Health: OK")

    reader.run("objstore down ~/objstore-data; rm -r ~/objstore-data")
    reader.follow("Recover from a lost system disk")
    reader.run(read_back)
    assert "admin:app" in reader.run("objstore user list ~/objstore-data")

    assert "n1/e" in reader.follow("Grow")
    reader.wait_for("5 of 5 available")

    (machine.home / "objstore-new").symlink_to(ROOT)
    reader.follow("Upgrade")
    reader.run(read_back)
    assert reader.unread == {SEVERAL}


def test_three_machines_form_a_cluster(tmp_path):
    if reason := why_not():
        pytest.skip(reason)
    names = ["node1", "node2", "node3"]
    export, start = GUIDE[SEVERAL].splitlines()
    with ExitStack() as stack:
        network = stack.enter_context(Network(names))
        hosts = tmp_path / "hosts"
        hosts.write_text("127.0.0.1 localhost\n" + "".join(f"{network.address(name)} {name}\n" for name in names))
        machines = [Machine(tmp_path / name, stack, network, name) for name in names]
        for name, machine in zip(names, machines, strict=True):
            machine.home.mkdir()
            (machine.home / "cluster-secret").write_text("4f1c9a7e52b8d0366a1e9c47b3d5f208\n")
            mount_drives(machine, ["a", "b"])
            machine.run(f"mount --bind {hosts} /etc/hosts; echo {name} > /proc/sys/kernel/hostname")
            machine.start(f"bash -euc '{export}; exec {start}'")
        for machine in machines:
            machine.run(f"objstore ready ~/objstore-data --wait {COMMANDS_S - 20}")
        first, _, last = machines
        first.run("objstore cp README.md objstore:photos/ --cluster ~/objstore-data")
        last.run("objstore cp objstore:photos/README.md ~/back --cluster ~/objstore-data; cmp README.md ~/back")
