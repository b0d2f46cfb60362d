"""The consistency guarantee that `objstore status` reports."""

import threading
from array import array
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from objstore.cluster.health.rules import ClusterHealth, HealthProblem
from objstore.cluster.status import consistency
from objstore.core.part_power import HASH_BITS
from objstore.ring.formats.ring_file import save
from objstore.ring.model import Ring, RingHeader
from tests.support.cluster import Cluster
from tests.support.rings import make_device

SERVERS = [("10.0.0.1", port) for port in range(1, 8)]


@pytest.mark.parametrize(
    ("chosen", "by_policy", "unaware", "what", "expected"),
    [
        ("strong", {"gold": "strong"}, [], "full", ["strong: "]),
        ("available", {"gold": "available"}, SERVERS, "ring", ["available: "]),
        ("strong", {"gold": "available"}, [], "full", ["strong: ", "policy gold are available"]),
        ("available", {"gold": "strong"}, SERVERS[:1], "full", ["available: ", "gold are strong", ": 10.0.0.1:1"]),
        ("strong", {}, SERVERS, "full", ["strong: ", "10.0.0.1:5 and 2 more"]),
        ("strong", {}, [], "ring", ["strong: ", "the same rings"]),
        ("strong", {}, [], "votes", ["strong: "]),
    ],
)
def test_sentences(chosen, by_policy, unaware, what, expected):
    found = consistency.consistency_lines(
        chosen, by_policy, unaware, [HealthProblem(ClusterHealth.DEGRADED, what, "n1", "")]
    )
    assert all(part in sentence for part, sentence in zip(expected, found, strict=True)), found


@pytest.mark.parametrize("takes_part", [False, True])
def test_a_server_of_another_machine_is_asked(tmp_path, monkeypatch, takes_part):
    class Other(BaseHTTPRequestHandler):
        def do_OPTIONS(self):
            own = b"X-Objstore-Consistency: strong\r\n" * takes_part
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n%b\r\n" % own)

    monkeypatch.setattr(consistency, "PROBE_TIMEOUT_S", 20.0)
    cluster = Cluster(tmp_path / "c").init()
    with HTTPServer(("127.0.0.1", 0), Other) as server:
        ring = Ring(RingHeader(HASH_BITS - 1), [array("H", [0, 0])], [make_device(0, port=server.server_port)])
        save(ring, cluster.directory.etc / "object.ring.gz")
        threading.Thread(target=server.handle_request, daemon=True).start()
        found = consistency.consistency(cluster.directory, [])
    cluster.close()
    assert [each.rpartition(" ")[2] for each in found[1:]] == [f"127.0.0.1:{server.server_port}"] * (not takes_part)
