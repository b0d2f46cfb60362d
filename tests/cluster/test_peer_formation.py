"""Nodes form a cluster from the settings that the Helm chart renders, and keep it through changes of address and the
loss of volumes. Each node runs in its own network namespace with its own hosts file."""

import hashlib
from contextlib import ExitStack

import pytest

from objstore.backend.consistency.sync_state import DIRECTORY as SYNC_STATE
from objstore.cluster.state import members
from objstore.ring.formats.ring_file import load
from objstore.runtime.config.inifile import read_ini
from tests.support import helm_chart
from tests.support.cluster import until
from tests.support.drive_objects import DriveObjects
from tests.support.namespaces import Network, why_not
from tests.support.pods import Pod

pytestmark = [pytest.mark.cluster, pytest.mark.long]

AUTH = {"accessKey": "minioadmin", "secretKey": "a secret key", "clusterSecret": "a cluster secret for the tests"}
BACKFILL_S = 400.0


class Release:
    """The pods of one Helm release. There are four, of which the first three are used until scale() is called."""

    def __init__(self, root, network, stack):
        self.root, self.network = root, network
        self.names = helm_chart.pod_names(self.scale(4))
        self.scale(3)
        self.pods = [Pod(root, network, plug, name) for plug, name in zip(network.names, self.names, strict=True)]
        self.stored: dict[str, bytes] = {}
        for pod in self.pods:
            stack.callback(pod.close)

    def scale(self, count):
        small = {"OBJSTORE_PART_POWER": "4", "OBJSTORE_PROXY_WORKERS": "1"}
        extra = [{"name": name, "value": value} for name, value in small.items()]
        objects = helm_chart.render({"nodes": count, "auth": AUTH, "buckets": ["photos"], "extraEnv": extra})
        self.variables = helm_chart.pod_environment(objects, self.root)
        return objects

    def records(self):
        return {self.names[pod.hostname]: self.network.address(pod.plug) for pod in self.pods}

    def publish(self):
        for pod in self.pods:
            pod.publish(self.records())

    def start(self, *pods):
        for pod in pods:
            pod.launch(self.variables)
        for pod in pods:
            pod.wait_ready()

    def store(self, pod, label):
        for number in range(8):
            path, body = f"/photos/{number}", f"{label} {number}".encode()
            until(lambda: pod.request("PUT", path, body)[0] == 201, f"{pod.hostname} stores {path}", 120, 0.5)  # noqa: B023
            self.stored[path] = body

    def check(self, *pods):
        """Reads every object through these pods. A pod may be unavailable at first, but never returns old data."""
        for pod in pods:
            for path, body in self.stored.items():
                response = until(lambda: _available(pod.request("GET", path)), f"a read of {path}", 120, 0.5)  # noqa: B023
                assert (response[0], response[2]) == (200, body)


def _available(response):
    return response if response[0] < 500 else None


def cluster_ids(*pods):
    return {members.read(pod.directory.etc).cluster for pod in pods}


def ring_files(pod):
    return {path.name: hashlib.sha256(path.read_bytes()).hexdigest() for path in pod.directory.etc.glob("*.ring.gz")}


def users(pod):
    return {key: entry.value for key, entry in read_ini(pod.directory.proxy_conf).entries("filter:tempauth").items()}


def drive(pod):
    return pod.directory.root / "drives" / "d1"


def is_in_sync(pod):
    """Returns whether the drive of a pod in a cluster of three has been backfilled for all 16 partitions."""
    files = [drive(pod) / SYNC_STATE / name for name in ("accounts", "containers", "objects")]
    return all(file.exists() and len(file.read_text().split("\n")[1].split()) == 16 for file in files)


@pytest.fixture
def release(tmp_path):
    if reason := why_not():
        pytest.skip(reason)
    with Network(["p0", "p1", "p2", "p3"]) as network, ExitStack() as stack:
        yield Release(tmp_path, network, stack)


@pytest.fixture
def running(release):
    release.publish()
    release.start(*release.pods[:3])
    release.store(release.pods[0], "first")
    return release


def test_nodes_form_one_cluster_in_any_order_and_with_restarts(release):
    a, b, c, _ = release.pods
    c.launch(release.variables)
    c.wait_for_output(f"waiting: this node's name, {release.names[c.hostname]}, does not resolve")
    release.publish()
    c.wait_for_output(f"{release.names[a.hostname]} does not respond on port 6199")

    other_secret = {"OBJSTORE_CLUSTER_SECRET_FILE": "", "OBJSTORE_CLUSTER_SECRET": "the secret of another cluster"}
    other_list = {"OBJSTORE_PEERS": ",".join(release.names.values())}
    a.launch(release.variables)
    for wrong, message in (other_secret, "has a different OBJSTORE_CLUSTER_SECRET"), (other_list, "different list"):
        b.launch(release.variables | wrong)
        for pod in a, b, c:
            pod.wait_for_output(message)
        assert b.stop() == 0
    assert not any(pod.directory.exists for pod in (a, b, c))

    # The founder learns of b, which is killed before it can join.
    b.launch(release.variables)
    a.wait_for_output("created a cluster")
    b.kill()
    release.start(b)
    for pod in a, b, c:
        pod.wait_ready()
    assert len(cluster_ids(a, b, c)) == 1
    assert members.read(a.directory.etc).version == 1
    ring = load(a.directory.etc / "object.ring.gz")
    hosts = {release.names[pod.hostname] for pod in (a, b, c)}
    assert all({node.device.ip for node in ring.primaries(part)} == hosts for part in range(ring.partition_count))

    release.store(b, "first")
    for pod in a, b, c:
        assert pod.setting("app:proxy-server", "error_suppression_interval") == "5"
        until(lambda: pod.raw_request("GET", "/health/ready")[0] == 200, "the pod is ready", 120, 0.5)  # noqa: B023
    release.check(a, b, c)
    assert users(a) == users(b) == users(c)
    assert len({(pod.directory.etc / "keymaster.conf").read_text() for pod in (a, b, c)}) == 1
    assert c.execute("user", "add", c.directory.root, "team:ann")[0] == 0
    assert users(a) == users(b) == users(c) and "user_team_ann" in users(a)
    assert not any(AUTH["clusterSecret"] in pod.output() + pod.logs() for pod in (a, b, c))


def test_nodes_return_with_other_addresses(running):
    a, b, c, _ = running.pods
    rings = ring_files(a)

    # The coordinator moves while the others keep running. DNS has its old address at first.
    a.stop()
    running.store(b, "without the coordinator")
    running.network.renumber({a.plug: 21})
    a.launch(running.variables)
    a.wait_for_output("which is not an address of this machine")
    running.publish()
    a.wait_ready()
    c.stop()
    running.check(a, b)
    running.store(a, "through the moved coordinator")

    # All nodes restart, and each gets the address of another.
    a.stop(), b.stop()
    running.network.renumber({a.plug: 2, b.plug: 3, c.plug: 21})
    running.publish()
    running.start(a, b, c)
    running.check(c, a, b)
    until(lambda: b.execute("status", b.directory.root)[0] == 0, "the cluster is healthy", 240, 5)
    assert ring_files(a) == ring_files(b) == ring_files(c) == rings


def test_a_node_never_counts_in_place_of_the_one_whose_address_it_has(running):
    a, b, c, _ = running.pods
    b.stop(), c.stop()
    running.network.renumber({b.plug: 3, c.plug: 2})
    for pod in b, c:
        pod.publish(running.records())
    # For a, both other names now lead to b. If b counted twice, a write could be acknowledged with one copy.
    a.publish(running.records() | {running.names[c.hostname]: running.network.address(b.plug)})
    running.start(b)
    running.store(a, "with outdated records")
    a.publish(running.records() | {running.names[b.hostname]: "10.213.77.99", running.names[c.hostname]: "10.213.77.3"})
    a.stop()
    running.start(a)
    # If b counted for c, a would have a quorum for the configuration, and would serve clients.
    status, _, body = a.raw_request("GET", "/auth/v1.0")
    assert (status, b"cannot confirm" in body) == (503, True)
    running.publish()
    running.start(c)
    running.check(a, b, c)


def test_nodes_that_lost_their_volumes_rejoin_and_are_refilled(running):
    a, b, c, _ = running.pods
    (cluster,) = cluster_ids(a)
    assert b.execute("user", "add", b.directory.root, "team:ann")[0] == 0

    # The first peer, which is the coordinator, must not found a second cluster while the others are down.
    for pod in a, b, c:
        pod.stop()
    a.lose_volume()
    a.launch(running.variables)
    a.wait_for_output("does not respond")
    running.start(b)
    a.wait_for_output("needs all other nodes to recover the rings")
    assert not a.directory.exists
    running.start(c)
    a.wait_ready()
    running.check(a)

    # Another node loses its volume while the first is still being filled.
    b.stop()
    old_volume = b.directory.root.rename(b.directory.root.with_name("old"))
    running.start(b)
    assert "rejoined the cluster" in b.output()
    until(lambda: is_in_sync(a) and is_in_sync(b), "both drives are backfilled", BACKFILL_S, 1)
    assert cluster_ids(a, b, c) == {cluster}
    assert users(a) == users(b) == users(c) and "user_team_ann" in users(a)
    c.stop()
    running.check(a, b)
    running.store(a, "on the refilled nodes")

    # The old volume of b lacks these writes, and must not return as if it had them.
    b.stop()
    b.lose_volume()
    old_volume.rename(b.directory.root)
    b.launch(running.variables)
    b.wait_for_output(f"run: mv {b.directory.etc} {b.directory.etc}.old")
    assert until(lambda: b.exit_code, "the node has stopped") == 78


def test_a_longer_list_adds_the_node(running):
    a, b, c, d = running.pods
    without_c = ",".join(running.names[pod.hostname] for pod in (a, b, d))
    d.launch(running.variables | {"OBJSTORE_PEERS": without_c})
    d.wait_for_output(f"belongs to a cluster with {running.names[c.hostname]}, which --peers does not list")
    d.stop()

    running.scale(4)
    running.start(d)
    running.check(d)
    a.stop()
    running.start(a)
    assert len(cluster_ids(a, b, c, d)) == 1
    assert [node.name for node in members.read(a.directory.etc).nodes] == list(running.names)
    until(lambda: DriveObjects(drive(d)).bodies(), "objects move to the new node", BACKFILL_S, 1)
    running.store(d, "on four nodes")
    running.check(a, b, c)
