"""Authentication and encryption of the traffic between machines, however their cluster was formed."""

import os
from contextlib import ExitStack

import pytest

from objstore.cluster.formation.secret import read_key
from objstore.cluster.trust.live_traffic import read_policy
from objstore.core.traffic import TrafficMode
from tests.cluster.test_peer_formation import AUTH, BACKFILL_S, Release, drive, is_in_sync
from tests.replay.client import Outgoing, exchange
from tests.support.cluster import PATIENCE_S, until
from tests.support.drive_objects import DriveObjects
from tests.support.machines import Machines
from tests.support.namespaces import Network, why_not
from tests.support.secrets_scan import exposures

pytestmark = [pytest.mark.cluster, pytest.mark.long]
_OBJECT_PORT = 6200


@pytest.fixture
def release(tmp_path):
    if reason := why_not():
        pytest.skip(reason)
    with Network(["p0", "p1", "p2", "p3"]) as network, ExitStack() as stack:
        yield Release(tmp_path, network, stack)


def status_without_proof(release, caller, server):
    request = Outgoing(b"GET /recon/time HTTP/1.1\r\nHost: h\r\n\r\n")
    address = release.network.address(server.plug), _OBJECT_PORT
    return release.network.call(caller.plug, exchange, address, request, timeout_s=PATIENCE_S).status


def modes(*nodes):
    return {read_policy(node.directory.etc).mode for node in nodes}


def is_ready(pod):
    return pod.raw_request("GET", "/health/ready")[0] == 200


def test_peers_require_the_key_and_are_ready_only_with_a_quorum(release):
    a, b, c, _ = release.pods
    release.publish()
    for pod in a, b, c:
        pod.launch(release.variables)
    a.wait_for_output("created a cluster")
    b.kill(), c.kill()
    a.wait_for_output("cannot create the bucket photos yet")
    # The node has had no quorum for its configuration, so it serves no client.
    assert a.raw_request("GET", "/auth/v1.0")[0] == 503
    assert not is_ready(a)

    b.launch(release.variables)
    until(lambda: is_ready(a), "the first node is ready", 3 * PATIENCE_S, 0.1)
    assert a.request("PUT", "/first")[0] in (201, 202)

    # These failures make the proxy error-limit both other nodes.
    b.kill()
    for _ in range(12):
        assert a.request("PUT", "/second")[0] == 503
    b.launch(release.variables)
    until(lambda: is_ready(a), "the first node is ready again", 3 * PATIENCE_S, 0.1)
    assert a.request("PUT", "/second")[0] in (201, 202)
    assert modes(a, b) == {TrafficMode.AUTHENTICATED}
    assert status_without_proof(release, a, b) == status_without_proof(release, b, b) == 401


def test_encrypted_peers_refill_a_node_that_returns_empty_at_another_address(release):
    a, b, c, _ = release.pods
    release.variables |= {"OBJSTORE_ENCRYPT_TRAFFIC": "true"}
    release.publish()
    release.start(a, b, c)
    release.store(a, "first")

    c.stop()
    c.lose_volume()
    release.network.renumber({c.plug: 21})
    release.publish()
    release.start(c)
    assert modes(a, b, c) == {TrafficMode.ENCRYPTED}
    assert status_without_proof(release, a, c) == 401
    until(lambda: is_in_sync(c), "the drive is backfilled", BACKFILL_S, 1)
    assert set(release.stored.values()) <= set(DriveObjects(drive(c)).bodies())
    for pod in a, b, c:
        assert "applies only to a new cluster" not in pod.output()
        assert not exposures(pod, AUTH["clusterSecret"], read_key(pod.directory.etc).key.hex())
    a.stop()
    release.check(c)


def test_a_node_joins_an_encrypted_cluster_and_receives_its_data(tmp_path):
    with Machines(tmp_path) as machines:
        first = machines.add(options=["--encrypt-traffic"])
        body = os.urandom(3 << 20)
        assert first.request("PUT", "/c")[0] == 201
        assert first.request("PUT", "/c/o", body)[0] == 201
        second = machines.add()
        assert modes(first, second) == {TrafficMode.ENCRYPTED}
        for pattern in "objects/*/*/*/*.data", "containers/*/*/*/*.db", "accounts/*/*/*/*.db":
            until(lambda: any(second.drives[0].glob(pattern)), f"{pattern} is replicated", BACKFILL_S, 1)  # noqa: B023
        assert [path.read_bytes() for path in second.drives[0].glob("objects/*/*/*/*.data")] == [body]
        assert not exposures(first) and not exposures(second)
