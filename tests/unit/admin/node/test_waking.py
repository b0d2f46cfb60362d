from types import SimpleNamespace

import pytest

from objstore.admin.node.waking import needs_drives
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Reply
from objstore.backend.peers.waker import AWAKE_S, ROUND_EVERY_S, SERVERS_MAX, WAIT_MAX_S, DriveWaker
from objstore.ring.model import Device
from objstore.runtime import green
from tests.support.clock import SimClock

SIGNED = {"HTTP_AUTHORIZATION": "AWS4-HMAC-SHA256 Credential=a"}


@pytest.mark.parametrize(
    ("method", "path", "more", "expected"),
    [
        ("GET", "/bucket/key", {}, True),
        ("GET", "/v1/AUTH_a", {}, True),
        ("GET", "/healthy-data/key", {}, True),
        ("PUT", "/metrics", {}, True),
        ("GET", "/metrics", SIGNED, True),
        ("GET", "/health/ready", {"QUERY_STRING": "X-Amz-Signature=1"}, True),
        ("GET", "/", SIGNED, True),
        ("GET", "/", {"HTTP_ACCEPT": "text/html,*/*"}, True),
        ("GET", "/", {}, False),
        ("OPTIONS", "/", {}, False),
        ("GET", "/metrics", {"HTTP_AUTHORIZATION": "Bearer a"}, False),
        ("HEAD", "/minio/health/live", {}, False),
        ("GET", "/minio/admin/v3/info", SIGNED, False),
    ],
)
def test_only_monitoring_leaves_the_drives_asleep(method, path, more, expected):
    assert needs_drives({"REQUEST_METHOD": method, "PATH_INFO": path, **more}) is expected


class Servers:
    """Each request takes a second. `awake_in_s` has the time that each server needs, or None if it is down."""

    def __init__(self, *awake_in_s):
        self.clock, self.awake_in_s, self.asked = SimClock(), awake_in_s, []
        self.began_s = self.clock.monotonic()
        drives = [
            Device(
                id=port,
                region=1,
                zone=1,
                ip="127.0.0.1",
                port=port,
                device=name,
                weight=1.0,
                replication_ip="127.0.0.1",
                replication_port=port,
            )
            for port in range(len(awake_in_s))
            for name in ("d1", "d2")
        ]
        self.waker = DriveWaker(lambda: [SimpleNamespace(devices=[None, *drives])], self, self.clock.monotonic)

    @property
    def elapsed_s(self):
        return round(self.clock.monotonic() - self.began_s)

    def request_all(self, nodes, method, path, answer_s):
        self.asked.append([node.address[1] for node in nodes])
        self.clock.advance(1.0)
        return [
            NodeFailure("down") if needs_s is None else Reply(node, 202 if self.elapsed_s < needs_s else 204, {})
            for node in nodes
            for needs_s in [self.awake_in_s[node.address[1]]]
        ]


@pytest.mark.parametrize(("awake_in_s", "wait_s"), [((0, 0), 1), ((20, 5, None), 20), ((0, 1000), WAIT_MAX_S)])
def test_work_waits_for_the_slowest_drive_but_not_for_ever(awake_in_s, wait_s):
    servers = Servers(*awake_in_s)
    servers.waker.wake()
    assert servers.elapsed_s == wait_s
    assert servers.asked[0] == list(range(len(awake_in_s)))


def test_a_cluster_in_use_waits_for_no_round():
    servers = Servers(0)
    servers.waker.wake()
    servers.waker.wake()
    servers.clock.advance(ROUND_EVERY_S)
    servers.waker.wake()
    assert len(servers.asked) == 1
    green.sleep(0)
    assert len(servers.asked) == 2
    servers.clock.advance(AWAKE_S)
    servers.waker.wake()
    assert len(servers.asked) == 3


def test_a_large_cluster_has_no_rounds():
    assert len(Servers(*[0] * SERVERS_MAX).waker.servers()) == SERVERS_MAX
    assert not Servers(*[0] * (SERVERS_MAX + 1)).waker.servers()
