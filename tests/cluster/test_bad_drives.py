"""One of a machine's four drives hangs, is slow or fails, and service continues on the other three."""

import json
import os
import subprocess
from contextlib import ExitStack, contextmanager
from itertools import count

import pytest

from objstore.cluster.status.report import daemon_rows
from objstore.ring.formats.ring_file import load
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk import failed_drives
from tests.support.cluster import PATIENCE_S, TODAY, until
from tests.support.drive_objects import DriveObjects
from tests.support.faulty_drive import EVERYTHING, READS, SYNCS, WRITES, FaultyDrive
from tests.support.machines import Machine
from tests.support.mounts import Mount
from tests.support.packages import programs
from tests.support.ports import PortBlock

pytestmark = pytest.mark.cluster

BAD = "a"
SIZES = (10, 100_000, 1_500_000)
"""One for each way in which a body is read and written."""
DAEMONS = {
    "object": ("object-replicator", "object-updater", "object-auditor"),
    "container": ("container-replicator", "container-updater", "container-auditor"),
    "account": ("account-replicator", "account-auditor"),
}
KEPT = {f"/kept/{number}": os.urandom(SIZES[number % 3]) for number in range(6)}
_numbers = count()


@contextmanager
def running(root):
    """A machine with the drives root/drives/a to d, and some objects."""
    ports = PortBlock()
    machine = Machine(root, 1, ports, None, reads_drives=True)
    machine.drives = [root / "drives" / name for name in "abcd"]
    try:
        for kind, daemons in DAEMONS.items():
            for daemon in daemons:
                machine.configure(daemon, "interval", 5, kind=kind)
                machine.configure(daemon, "cpu_percent", 0, kind=kind)
        with machine:
            expect(machine, 201, "PUT", "/kept")
            for path, body in KEPT.items():
                expect(machine, 201, "PUT", path, body)
            yield machine
    finally:
        ports.release()


@pytest.fixture(scope="module")
def faulty(tmp_path_factory):
    """(machine, its drive on FUSE)"""
    root = tmp_path_factory.mktemp("faulty")
    with ExitStack() as stack:
        drive = stack.enter_context(FaultyDrive(root / "drives" / BAD, root / "backing"))
        for name in "bcd":
            stack.enter_context(Mount(root, root / "drives" / name, "tmpfs", 256 << 20))
        yield stack.enter_context(running(root)), drive


def expect(machine, status, method, path="", body=None, headers=None):
    found, _, text = machine.request(method, path, body, headers)
    assert found == status, f"{method} {path}: {text}\n{machine.logs()[-6000:]}"
    return text


def use_everything(machine):
    """Reads and writes of objects, containers and the account, none of which may fail."""
    for path, body in KEPT.items():
        assert expect(machine, 200, "GET", path) == body
    assert expect(machine, 206, "GET", "/kept/2", headers={"Range": "bytes=5-1200000"}) == KEPT["/kept/2"][5:1200001]
    container = f"/c{next(_numbers)}"
    expect(machine, 201, "PUT", container)
    expect(machine, 204, "POST", container, headers={"X-Container-Meta-Colour": "red"})
    for size in SIZES:
        expect(machine, 201, "PUT", f"{container}/{size}", bytes(size))
    expect(machine, 201, "PUT", f"{container}/once", b"1", {"If-None-Match": "*"})
    expect(machine, 202, "POST", f"{container}/once", headers={"X-Object-Meta-Colour": "red"})
    expect(machine, 204, "DELETE", f"{container}/10")
    assert expect(machine, 200, "GET", container).split() == [b"100000", b"1500000", b"once"]
    expect(machine, 204, "POST", headers={"X-Account-Meta-Last": container})
    assert container[1:].encode() in expect(machine, 200, "GET").split()


def status(machine):
    """By the command in a process of its own, which has to end although a drive hangs."""
    done = subprocess.run([*TODAY, "status", machine.directory.root, "--json"], capture_output=True, timeout=PATIENCE_S)
    return json.loads(done.stdout)


def problems(report):
    return [reason["text"] for reason in report["reasons"] if reason["what"] in ("disk", "unknown")]


def out_of_service(machine):
    return set(failed_drives.read(machine.directory.cache(machine.name)))


def server(machine, kind):
    device = load(machine.directory.etc / f"{kind}.ring.gz").devices[0]
    return device.ip, device.port


def statuses_of_the_bad_drive(machine):
    paths = {"object": "/0/x/y/z", "container": "/0/x/y", "account": "/0/x"}
    return {machine.ask("HEAD", f"/{BAD}{path}", address=server(machine, kind)).status for kind, path in paths.items()}


def passes(machine):
    wanted = {daemon for daemons in DAEMONS.values() for daemon in daemons}
    return {row["daemon"]: row["passes"] for row in daemon_rows(machine.directory) if row["daemon"] in wanted}


def object_on(machine, *drives):
    """Stores a new object whose replicas belong on these drives; its hash."""
    ring, secrets = load(machine.directory.etc / "object.ring.gz"), load_cluster(machine.directory.etc).secrets
    for number in _numbers:
        digest = secrets.digest("AUTH_admin", "kept", f"o{number}")
        if {node.name for node in ring.primaries(ring.partition(digest))} >= set(drives):
            expect(machine, 201, "PUT", f"/kept/o{number}", b"written meanwhile")
            return digest.hex()


def goes_on_without_the_drive(machine):
    """Returns the hash of an object that the drive has missed."""
    use_everything(machine)
    until(lambda: use_everything(machine) or BAD in out_of_service(machine), "the drive is out of service")
    report = status(machine)
    assert report["verdict"] == "DEGRADED"
    assert [text for text in problems(report) if f"drive {machine.name}/{BAD} is out of service" in text], report[
        "reasons"
    ]
    use_everything(machine)
    missed = object_on(machine, BAD)
    usage = json.loads(machine.ask("GET", "/recon/diskusage", address=server(machine, "object")).body)
    assert {each["device"]: each["mounted"] for each in usage}[BAD] is False
    for name, known in passes(machine).items():
        until(lambda: passes(machine).get(name, 0) > known, f"{name} ends a pass", 3 * PATIENCE_S, 1)  # noqa: B023
    return missed


def comes_back(machine, directory, missed):
    until(lambda: statuses_of_the_bad_drive(machine) == {404}, "the drive is served again", poll_s=0.5)
    until(lambda: BAD not in out_of_service(machine), "status no longer names the drive")
    drive = DriveObjects(directory)
    until(lambda: missed in (hash_hex for _, hash_hex in drive.all()), "the drive has caught up", poll_s=0.5)


@pytest.mark.long
@pytest.mark.parametrize(
    ("fault", "operations"),
    [
        pytest.param("hang", EVERYTHING, id="everything hangs"),
        pytest.param("hang", READS, id="reads hang", marks=pytest.mark.long),
        pytest.param("hang", WRITES, id="writes hang", marks=pytest.mark.long),
        pytest.param("hang", SYNCS, id="syncs hang", marks=pytest.mark.long),
        pytest.param("slow", EVERYTHING, id="slow", marks=pytest.mark.long),
        pytest.param("eio", EVERYTHING, id="EIO"),
        pytest.param("eio", READS, id="EIO of reads", marks=pytest.mark.long),
    ],
)
def test_a_machine_goes_on_without_a_bad_drive_and_takes_it_back(faulty, fault, operations):
    machine, drive = faulty
    drive.fail(fault, operations)
    try:
        missed = goes_on_without_the_drive(machine)
    finally:
        drive.heal()
    comes_back(machine, drive.backing, missed)


def test_status_names_a_hung_drive_before_any_request_has_met_it(faulty):
    machine, drive = faulty

    def is_named():
        """On a busy machine, status may miss its deadline for the whole node, and then names no drive."""
        drive.fail("hang")
        try:
            return any(f"drive {machine.name}/{BAD} " in text for text in problems(status(machine)))
        finally:
            drive.heal()

    until(is_named, "status names the drive", poll_s=1)


@pytest.mark.long
def test_no_event_loop_has_made_a_call_to_the_drive(faulty):
    """Last, so that it also covers what servers and daemons did during the faults and the repairs."""
    machine, drive = faulty
    use_everything(machine)
    roles = {process.pid: process.role for process in machine.processes() if process.role != "supervisor"}
    assert not {(roles[pid], name, path) for pid, name, path in drive.main_thread_calls if pid in roles}


@pytest.mark.long
def test_a_machine_goes_on_while_one_of_four_file_systems_is_frozen(tmp_path):
    fsfreeze = programs({"fsfreeze": "util-linux"})["fsfreeze"]
    frozen = tmp_path / "drives" / BAD
    with ExitStack() as stack:
        for name in "abcd":
            stack.enter_context(Mount(tmp_path, tmp_path / "drives" / name, "ext4", 256 << 20))
        machine = stack.enter_context(running(tmp_path))
        subprocess.run([fsfreeze, "-f", frozen], check=True)
        try:
            missed = goes_on_without_the_drive(machine)
        finally:
            subprocess.run([fsfreeze, "-u", frozen], check=True)
        comes_back(machine, frozen, missed)
