"""An idle store on simulated hard disks: it leaves them alone while it is monitored, and wakes them for a request."""

import json
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from objstore.runtime.disk import wake_stamps
from objstore.runtime.disk.drive_health import SPIN_UP_S
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import like_a_newcomers, objstore, until
from tests.support.hard_disks import HardDisk
from tests.support.minio_start import DEFAULT_KEYS, Container

pytestmark = pytest.mark.long
SETTLED_S = 600.0
"""The daemons write for up to three minutes. Five minutes after a file has grown, XFS frees the space behind it, and
then takes 90 s to finish its journal."""
QUIET_S = 130.0
SPIN_UP = 20.0
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
LIFECYCLE = b"""<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>
<NoncurrentVersionExpiration><NoncurrentDays>30</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>"""


def fill(client):
    for bucket in ("plain", "versioned", "gone"):
        assert client.put(f"/{bucket}").status == 200
    assert client.put("/versioned?versioning", VERSIONING).status == 200
    assert client.put("/versioned?lifecycle", LIFECYCLE).status == 200
    for bucket in ("plain", "versioned"):
        for number in range(20):
            assert client.put(f"/{bucket}/small-{number % 15}", bytes(5000)).status == 200
        assert client.put(f"/{bucket}/large", bytes(5 << 20)).status == 200
        assert client.delete(f"/{bucket}/small-1").status == 204
    (upload,) = client.ask("POST", "/plain/open?uploads").texts("UploadId")
    assert client.put(f"/plain/open?partNumber=1&uploadId={upload}", bytes(5000)).status == 200
    assert client.delete("/gone").status == 204


class Monitor:
    """Does what a container platform, Prometheus, an alarm and an open console keep doing."""

    def __init__(self, container, drive):
        self.drive, self.anonymous = drive, container.client()
        self.console = Client(("127.0.0.1", container.console_port), None)
        login = dict(zip(("X-Auth-User", "X-Auth-Key"), DEFAULT_KEYS, strict=True))
        self.token = {"X-Auth-Token": self.anonymous.get("/auth/v1.0", login).headers["x-auth-token"]}
        bearer = re.search(r"credentials: (.*?)\}", objstore("metrics", "--cluster", drive)[1])[1].strip("\"'")
        self.bearer = {"Authorization": f"Bearer {bearer}"}

    def status(self):
        return objstore("status", "--cluster", self.drive)

    def look(self):
        for path in ("/healthcheck", "/health/ready", "/minio/health/live", "/minio/health/cluster"):
            assert self.anonymous.get(path).status == 200, path
        assert self.anonymous.get("/metrics", self.bearer).status == 200
        for path in ("cluster", "requests", "totals", "usage", "check", "rings"):
            assert self.console.get(f"/api/v1/{path}", self.token).status == 200, path
        assert (found := self.status())[0] == 0, found
        assert (found := json.loads(self.console.get("/api/v1/cluster", self.token).body))["health"] == "OK", found


def await_quiet(disks, look):
    """Reads do not count, because a host may drop its caches at any time."""
    began_s = used_s = time.monotonic()
    seen = None

    def is_quiet():
        nonlocal seen, used_s
        look()
        if (now := [each.work()["written_bytes"] for each in disks]) != seen:
            seen, used_s = now, time.monotonic()
            print(f"{used_s - began_s:.0f} s: {now}", flush=True)
        return time.monotonic() - used_s > QUIET_S

    until(is_quiet, "nothing is written to the drives", SETTLED_S + QUIET_S, poll_s=20.0)


@pytest.mark.parametrize("count", [1, 4])
def test_idle_drives_are_left_alone_and_a_request_wakes_them(tmp_path, count):
    with ExitStack() as stack:
        disks = [stack.enter_context(HardDisk(tmp_path / f"d{number}")) for number in range(count)]
        container = stack.enter_context(Container("objstore", tmp_path))
        stack.enter_context(container.running("server", *(each.path for each in disks)))
        client, monitor = Client(container.address, Signer(*DEFAULT_KEYS)), Monitor(container, disks[0].path)
        fill(client)
        await_quiet(disks, monitor.look)

        for number, disk in enumerate(disks):
            disk.pause(SPIN_UP + 5 * (number == 1))  # One of several drives is shingled.
        with ThreadPoolExecutor() as pool:
            created = pool.submit(client.put, "/plain/new", b"new", {"If-None-Match": "*"})
            others = [
                pool.submit(client.put, "/versioned/large", bytes(6 << 20)),
                pool.submit(client.get, "/plain/large"),
                pool.submit(client.put, "/another"),
            ]
            until(lambda: monitor.look() or created.done(), "the request is served", poll_s=3.0)
            assert [each.result().status for each in (created, *others)] == [200] * 4
        monitor.look()
        assert "out of service" not in container.output

        disks[-1].pause(SPIN_UP_S)  # The drive is awake, so this is a hang.
        with ThreadPoolExecutor() as pool:
            pool.submit(client.put, "/plain/later", b"later")
            until(lambda: "out of service" in container.output, "the drive counts as hung", SPIN_UP_S / 2)


def test_a_drive_that_has_died_in_its_sleep_gets_its_time_only_once(tmp_path):
    with ExitStack() as stack:
        disks = [stack.enter_context(HardDisk(tmp_path / f"d{number}")) for number in range(4)]
        drives = "--nodes", "1", "--replicas", "3", "--drives", *(str(each.path) for each in disks)
        cluster = like_a_newcomers(tmp_path / "cluster", *drives)
        stack.callback(cluster.close)
        signer = Signer("admin:admin", cluster.init().key("admin:admin"))
        assert Client(cluster.start("--no-daemons").address, signer).put("/before").status == 200
        cluster.stop()
        client = Client(cluster.start("--no-daemons").address, signer)
        for stamp in (stamps := list(cluster.directory.root.glob("cache/*/awake-*"))):
            os.utime(stamp, (time.time() - 2 * wake_stamps.AWAKE_S,) * 2)
        assert len(stamps) == len(disks)

        disks[0].pause(SPIN_UP_S + 30)
        for number in range(8):
            assert client.put(f"/after-{number}").status == 200
            assert client.put(f"/before/{number}", b"new", {"If-None-Match": "*"}).status == 200

        assert "back in service" not in cluster.logs(), "a request has waited until the drive responded again"
        processes = re.findall(r"objstore\.drives (\d+) .*out of service", cluster.logs())
        assert len(processes) == len(set(processes)) >= 3
        disks[0].work()  # The servers cannot exit, and release the other drives, before the pause has ended.
