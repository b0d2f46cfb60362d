"""The rsync daemon of `objstore up`: the transfers that it accepts and the access that it denies. Requires rsync."""

import os
import re
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest

from objstore.cluster.local import rsyncd
from objstore.cluster.local.servers import read_servers
from objstore.cluster.trust.live_traffic import read_policy
from objstore.core.timestamp import Timestamp
from objstore.replication.objects.plan import SMALL_OBJECTS
from objstore.replication.objects.rsync import RsyncPush
from objstore.replication.rsync_login import credentials
from objstore.ring.formats.ring_file import load
from objstore.ring.model import ReplicaLocation
from objstore.runtime.config.cluster import load_cluster
from tests.support.cluster import Cluster, is_alive, until
from tests.support.drive_objects import DriveObjects
from tests.support.objects import LARGE_METADATA, make_address, make_disk_engine, put
from tests.support.packed import LARGE
from tests.support.rings import make_device

pytestmark = pytest.mark.cluster


@pytest.fixture(scope="module")
def cluster(rsync_program, tmp_path_factory):
    with (
        Cluster(tmp_path_factory.mktemp("rsync") / "c", nodes=2, replicas=2, consistency="available") as made,
        pytest.MonkeyPatch.context() as patch,
    ):
        user, password = credentials(read_policy(made.directory.etc).keys[0])
        patch.setenv("USER", user)
        patch.setenv("RSYNC_PASSWORD", password)
        until(lambda: answers(made), "rsync listens")
        yield made


def url(cluster, node="n1", kind="object"):
    """The module of a node's server."""
    servers = read_servers(cluster.directory)
    where = rsyncd.listening(servers)
    (port,) = [each.address[1] for each in servers if (each.node, each.role) == (node, f"{kind}-server")]
    return f"rsync://127.0.0.1:{where.port}/{kind}_{port}"


def rsync(*arguments, cwd=None):
    done = subprocess.run(["rsync", *arguments], cwd=cwd, capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout + done.stderr


def answers(cluster):
    where = rsyncd.listening(read_servers(cluster.directory))
    return rsync(f"rsync://127.0.0.1:{where.port}/")[0] == 0


def test_it_gives_way_to_who_answers_clients(cluster):
    niceness = {each.role: os.getpriority(os.PRIO_PROCESS, each.pid) for each in cluster.processes()}
    assert niceness["rsync"] == max(5, niceness["object"])


@pytest.fixture
def source(tmp_path):
    (tmp_path / "aaa" / "h").mkdir(parents=True)
    (tmp_path / "aaa" / "h" / "1700000000.00000.data").write_bytes(b"x")
    return tmp_path


def test_a_push_brings_bodies_metadata_and_side_files(cluster, tmp_path):
    engine = make_disk_engine(tmp_path)
    # The cluster has no policy 9, so its auditor does not quarantine this object, which has a foreign hash.
    address = make_address("large")._replace(policy_index=9)
    put(engine, address, b"hello", 1_700_000_000.0, **LARGE_METADATA)
    target = cluster.device_path("n1") / "objects-9" / "5"
    target.mkdir(parents=True)
    push = RsyncPush(url(cluster))
    command = push.command(ReplicaLocation(make_device(0, device="d1"), index=0), 9, "5", [address.suffix])
    pushed = push.run(command, str(tmp_path / "sda" / "objects-9" / "5"))
    assert pushed.failure == "" and pushed.file_count >= 1
    arrived = make_disk_engine(tmp_path / "other")
    (tmp_path / "other" / "sda").rmdir()
    (tmp_path / "other" / "sda").symlink_to(cluster.device_path("n1"))
    with arrived.open(address) as found, engine.open(address) as sent:
        assert found.headers == sent.headers
        assert found.data_timestamp == Timestamp.from_seconds(1_700_000_000.0)


@pytest.mark.sampled
@pytest.mark.parametrize(
    "kind, path",
    [
        ("object", "d1/containers/5"),
        ("object", "d1/tmp"),
        ("object", "d1"),
        ("object", "../n2/d1/objects"),
        ("object", "d1/objects/../containers"),
        ("container", "d1/objects/5"),
        ("account", "d1/accounts/5"),
    ],
)
def test_a_module_admits_only_its_own_directories(cluster, source, kind, path):
    code, _ = rsync("-r", "aaa", f"{url(cluster, kind=kind)}/{path}", cwd=source)
    assert code != 0
    assert list(Path(cluster.directory.nodes).rglob("aaa")) == []


@pytest.mark.long
@pytest.mark.parametrize("reserve", ["100%", str(1 << 60)])
def test_a_drive_at_its_reserve_refuses_a_push(rsync_program, tmp_path, source, monkeypatch, reserve):
    full = Cluster(tmp_path / "c", nodes=2, replicas=2)
    full.configure("DEFAULT", "fallocate_reserve", reserve, kind="object")
    with full:
        user, password = credentials(read_policy(full.directory.etc).keys[0])
        monkeypatch.setenv("USER", user)
        monkeypatch.setenv("RSYNC_PASSWORD", password)
        until(lambda: answers(full), "rsync listens")
        (full.device_path("n1") / "objects" / "7").mkdir(parents=True)
        code, output = rsync("-r", "aaa", f"{url(full)}/d1/objects/7", cwd=source)
        assert code != 0 and "d1 is full" in output


def test_nobody_reads_lists_or_deletes(cluster, source):
    (cluster.device_path("n1") / "objects" / "7").mkdir(parents=True, exist_ok=True)
    where = rsyncd.listening(read_servers(cluster.directory))
    assert rsync(f"rsync://127.0.0.1:{where.port}/")[1] == ""
    assert rsync("-r", f"{url(cluster)}/d1/objects/", str(source / "out"))[0] != 0
    assert rsync("-r", "--delete", "aaa", f"{url(cluster)}/d1/objects/7", cwd=source)[0] != 0
    assert rsync("-r", "--inplace", "aaa", f"{url(cluster)}/d1/objects/7", cwd=source)[0] != 0


def _contents(directory: Path) -> list[bytes]:
    """What the files below `directory` hold; the node's own daemons make and remove some meanwhile."""
    contents = []
    for parent, _, names in os.walk(directory):
        for name in names:
            with suppress(FileNotFoundError):
                contents.append((Path(parent) / name).read_bytes())
    return contents


def test_digests_and_locks_are_not_brought(cluster, source):
    target = cluster.device_path("n1") / "objects" / "8"
    target.mkdir(parents=True)
    for name in ("hashes.pkl", "hashes.invalid", ".lock"):
        (source / name).write_bytes(b"forged")
    rsync("-r", "hashes.pkl", "hashes.invalid", ".lock", f"{url(cluster)}/d1/objects/8", cwd=source)
    assert b"forged" not in _contents(target)


def test_a_link_that_is_brought_leads_nowhere(cluster, source):
    target = cluster.device_path("n1") / "objects" / "9"
    target.mkdir(parents=True)
    (source / "bbb").symlink_to("/etc")
    rsync("-rl", "bbb", f"{url(cluster)}/d1/objects/9", cwd=source)
    assert not (target / "bbb" / "passwd").exists()


@pytest.mark.long
def test_the_large_objects_of_a_packed_policy_are_replicated_by_rsync(cluster):
    """Smaller transfers use ssync, so one partition gets more large objects than that limit."""
    secrets, ring = load_cluster(cluster.directory.etc).secrets, load(cluster.directory.etc / "object.ring.gz")
    hashes = {str(number): secrets.digest("AUTH_admin", "c", str(number)) for number in range(20_000)}
    names = [name for name, digest in hashes.items() if ring.partition(digest) == 33][: SMALL_OBJECTS + 6]
    bodies = {name: name.encode() + (b"" if name in names[:5] else LARGE) for name in names}
    assert cluster.request("PUT", "/c")[0] == 201
    with cluster.killed("n1"):
        for name, body in bodies.items():
            assert cluster.request("PUT", f"/c/{name}", body, {"X-Object-Meta-Name": name})[0] == 201
    arrived = DriveObjects(cluster.device_path("n1"))
    until(lambda: all(arrived.body(33, hashes[name].hex()) == bodies[name] for name in names), "n1 has all", 120, 0.5)
    until(lambda: re.search(rf"=object-replicator .* files={SMALL_OBJECTS + 1} .*rsync=1 ", cluster.logs()), "by rsync")
    assert arrived.packed_count() == 5
    with cluster.killed("n2"):
        for name in (names[0], names[-1]):
            _, headers, body = cluster.request("GET", f"/c/{name}")
            assert (headers["x-object-meta-name"], body) == (name, bodies[name])


@pytest.mark.long
def test_rsync_is_started_again_and_ends_with_the_others(cluster):
    (pid,) = cluster.pids(role="rsync")
    os.kill(pid, signal.SIGKILL)
    until(lambda: cluster.pids(role="rsync") not in ([], [pid]), "another one runs")
    until(lambda: answers(cluster), "it listens")
    cluster.reload()
    until(lambda: answers(cluster), "it listens after a reload")
    (last,) = cluster.pids(role="rsync")
    assert is_alive(last)
