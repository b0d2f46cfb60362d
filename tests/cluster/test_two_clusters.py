"""A second cluster takes the ports of a stopped node. Neither cluster stores, counts or lists the other's data."""

import shutil
import subprocess

import pytest

from objstore.cluster.local import rsyncd
from objstore.cluster.local.servers import read_servers
from objstore.cluster.trust.live_traffic import LiveTraffic
from objstore.core.wire.identity import TARGET, cluster_id
from objstore.replication.objects.rsync import RsyncPush
from objstore.ring.model import ReplicaLocation
from objstore.runtime.config.cluster import load_cluster
from tests.promises import releases
from tests.support.cluster import Cluster, objstore, until
from tests.support.neighbours import address_of, neighbour, reasons, stored, swap
from tests.support.rings import make_device
from tests.support.rounds import MENDING, Part, Rounds

pytestmark = pytest.mark.cluster
PREVIOUS = "85a1b8db"


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    """(a cluster of three nodes whose n2 is stopped, the cluster on the ports of n2)."""
    root = tmp_path_factory.mktemp("two")
    with Cluster(root / "first", nodes=3, consistency="available") as first:
        assert first.request("PUT", "/before")[0] == 201
        first.kill_node("n2")
        with neighbour(root / "second", first, "n2") as second:
            assert address_of(second, "n1") == address_of(first, "n2")
            yield first, second


@pytest.fixture(scope="module")
def previous_release(tmp_path_factory):
    if not releases.is_in_history(PREVIOUS):
        pytest.skip(f"commit {PREVIOUS} is not in this clone")
    return [releases.installed(PREVIOUS, tmp_path_factory.mktemp("previous") / "checkout")]


def id_of(cluster):
    return cluster_id(load_cluster(cluster.directory.etc).secrets)


def write_and_read(cluster):
    assert cluster.request("PUT", "/photos")[0] == 201
    for number in range(6):
        assert cluster.request("PUT", f"/photos/{number}", b"x" * 10**number)[0] == 201
        assert cluster.request("GET", f"/photos/{number}")[2] == b"x" * 10**number


def assert_not_counted(first):
    """With n3 stopped too, only n1 and the other cluster's server respond, which is no quorum."""
    with first.killed("n3"):
        assert first.request("PUT", "/photos/lonely", b"x")[0] == 503
        assert first.request("PUT", "/lonely")[0] == 503


@pytest.mark.long
def test_the_second_cluster_gets_nothing_from_proxy_updates_or_replication(pair):
    first, second = pair
    write_and_read(first)
    with Rounds([Part(first.directory.root, ("n1", "n3"))]) as rounds:
        rounds.run(MENDING)
    assert stored(second.device_path("n1")) == []
    assert second.request("GET")[2] == b""
    assert "belongs to another cluster" in first.logs() and "stop that server" in first.logs()
    assert "request refused" in second.logs()


def test_status_names_the_addresses_and_the_next_step(pair):
    first, second = pair
    found = until(lambda: len(found := reasons(first, "wrong-server")) == 3 and found, "status names all three servers")
    assert {reason["node"] for reason in found} == {"n2"}
    assert "{}:{}: the server belongs to another cluster".format(*address_of(first, "n2")) in found[0]["text"]
    assert "stop that server" in found[0]["text"]
    assert reasons(second, "wrong-server") == []


@pytest.mark.parametrize(
    "kind, method, path, headers",
    [
        ("object", "PUT", "/d1/1/a/c/o", {"X-Timestamp": "1700000000", "Content-Type": "a/b"}),
        ("object", "GET", "/d1/1/a/c/o", {}),
        ("object", "TIMES", "/", {"Connection": "Upgrade", "Upgrade": "objstore-times/2"}),
        ("object", "REPLICATE", "/d1/1", {}),
        ("object", "SSYNC", "/d1/1", {}),
        ("container", "PUT", "/d1/1/a/c", {"X-Timestamp": "1700000000"}),
        ("container", "UPDATE", "/d1/1/a/c", {}),
        ("container", "REPLICATE", "/d1/1/" + "0" * 32, {}),
        ("account", "PUT", "/d1/1/a", {"X-Timestamp": "1700000000"}),
        ("account", "REPLICATE", "/d1/1/" + "0" * 32, {}),
    ],
)
def test_every_protocol_is_refused_for_another_cluster_or_another_node(pair, kind, method, path, headers):
    first, second = pair
    here, other = address_of(first, "n1", kind), address_of(first, "n3", kind)
    for cluster, (ip, port), reason in ((second, here, b"another cluster"), (first, other, b"is meant for")):
        answer = first.ask(method, path, {**headers, TARGET: f"{id_of(cluster)} {ip}:{port}"}, address=here)
        assert answer.status == 507 and reason in answer.body


def test_rsync_takes_files_only_from_its_cluster_and_for_its_drives(pair, rsync_program, tmp_path):
    first, second = pair
    port = rsyncd.listening(read_servers(first.directory)).port
    module = f"rsync://127.0.0.1:{port}/object_{address_of(first, 'n1')[1]}"
    listing = ["rsync", f"rsync://127.0.0.1:{port}/"]
    until(lambda: subprocess.run(listing, capture_output=True).returncode == 0, "rsync listens")
    (tmp_path / "aaa").mkdir()
    (tmp_path / "aaa" / "sent").touch()
    drives = first.device_path("n1").parent
    for name, owner in (("plain", None), ("theirs", second.device_path("n1")), ("d1", None)):
        (drives / name / "objects" / "999").mkdir(parents=True)
        if owner is not None:
            shutil.copytree(owner / "identity", drives / name / "identity")

    def arrives(cluster, drive):
        push = RsyncPush(module, cluster=cluster, traffic=LiveTraffic(first.directory.etc))
        pushed = push.run(push.command(ReplicaLocation(make_device(device=drive)), 0, "999", ["aaa"]), str(tmp_path))
        assert pushed.file_count or "objstore refuses" in pushed.failure, pushed
        return bool(pushed.file_count)

    assert not arrives(id_of(second), "d1")
    assert not arrives(id_of(first), "plain")
    assert not arrives("", "theirs")
    assert list(drives.rglob("sent")) == []
    assert arrives(id_of(first), "d1")


def test_clients_see_neither_the_cluster_id_nor_the_secrets(pair):
    first, second = pair
    status, headers, _ = first.request("HEAD", "/before", headers={TARGET: "other 127.0.0.1:1"})
    assert status == 204 and id_of(first) not in str(headers)
    secrets = load_cluster(first.directory.etc).secrets
    labels = "".join(path.read_text() for path in (first.device_path("n1") / "identity").iterdir())
    shown = labels + first.logs() + second.logs() + objstore("status", first.directory.root)[1]
    assert id_of(first) in labels and secrets.prefix.decode() not in shown and secrets.suffix.decode() not in shown


@pytest.mark.long
def test_the_second_cluster_does_not_count_towards_a_quorum(pair):
    first, _ = pair
    assert first.request("PUT", "/photos")[0] in (201, 202)
    assert_not_counted(first)


@pytest.mark.long
def test_a_foreign_server_of_the_previous_release_is_not_counted(tmp_path, previous_release):
    with Cluster(tmp_path / "first", nodes=3, consistency="available") as first:
        first.kill_node("n2")
        with neighbour(tmp_path / "second", first, "n2", program=previous_release):
            write_and_read(first)
            until(lambda: len(reasons(first, "wrong-server")) == 3, "status names all three servers")
            assert_not_counted(first)


@pytest.mark.long
def test_a_foreign_cluster_of_the_previous_release_stores_nothing_here(tmp_path, previous_release):
    with Cluster(tmp_path / "first", nodes=3, part_power=14, program=previous_release) as first:
        first.kill_node("n2")
        with neighbour(tmp_path / "second", first, "n2", part_power=14) as second:
            write_and_read(first)
            with first.killed("n3"):
                assert first.request("PUT", "/photos/lonely", b"x")[0] == 503
            assert stored(second.device_path("n1")) == []


@pytest.mark.long
def test_a_cluster_of_the_previous_release_is_protected_from_its_first_start(tmp_path, previous_release):
    cluster = Cluster(tmp_path / "c", nodes=3, program=previous_release)
    with cluster:
        write_and_read(cluster)
    with Cluster(tmp_path / "c") as upgraded:
        assert upgraded.request("GET", "/photos/1")[2] == b"x" * 10
        upgraded.stop()
        swap(upgraded.device_path("n1"), upgraded.device_path("n2"))
        upgraded.start()
        assert {reason["node"] for reason in reasons(upgraded, "disk")} == {"n1", "n2"}
