"""Servers, proxies and repair daemons over real sockets, while the partition power of the object ring rises."""

import itertools
import json
import shutil
from collections import Counter
from contextlib import ExitStack
from io import StringIO

import pytest

from objstore.backend.consistency.sync_state import SyncStateStore, mark_stale
from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.backend.peers import fragment_calls, object_replication
from objstore.cli.tools.object_relinker import main
from objstore.core.part_power import PowerState
from objstore.core.policy import ErasureScheme
from objstore.core.wire.part_power import power_headers
from objstore.object.passes.replicate.factory import factory
from objstore.object.passes.replicate.settings import ObjectReplicatorSettings
from objstore.replication import backfill
from objstore.ring.formats.ring_file import load
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.drive_layout import read_layout
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.drive_power import DrivePower
from tests.support.growing import advance_ring, strays
from tests.support.packed import lower_threshold, write_only_files
from tests.support.reconstruction import CodedDrives, daemon_context
from tests.support.replication import Copies, run_pass
from tests.support.storage_nodes import PART_POWER, StorageNodes, eventually

KINDS = {"files": None, "packed": None, "coded files": ErasureScheme(2, 1), "coded": ErasureScheme(2, 1)}
LARGE = b"L" * 140_000


class Growing:
    """Four nodes with their daemons. `expected` has the body of each name, or None after its deletion."""

    def __init__(self, nodes):
        self.nodes, self.proxy, self.expected = nodes, nodes.proxy(), {}
        self.container = self.proxy.new_container()
        self.replicators = [
            factory(daemon_context(nodes, node, "object-replicator", ObjectReplicatorSettings, sync_method="ssync"))
            for node in range(4)
        ]
        self.coded = CodedDrives(nodes) if nodes.scheme else None
        self.ring_file = nodes.directory / "object.ring.gz"

    def close(self):
        for each in self.replicators:
            each.calls.client.close()
            each.threads.close()
        if self.coded:
            self.coded.close()

    def drive(self, node):
        return self.nodes.device_root(node) / f"sd{node}"

    def write(self, name, version, proxy=None):
        proxy, path = proxy or self.proxy, f"{self.container}/{name}"
        if version % 5 == 4:
            assert proxy.delete(path).status in (204, 404)
            self.expected[name] = None
        else:
            self.expected[name] = b"%d" % version + (LARGE if version % 2 else b"")
            assert proxy.put(path, body=self.expected[name]).status == 201

    def check(self, name, proxy=None):
        found = (proxy or self.proxy).get(f"{self.container}/{name}")
        assert (found.status, found.body if found.status == 200 else None) == (
            404 if self.expected[name] is None else 200,
            self.expected[name],
        )

    def repair(self, nodes=range(4)):
        counts = sum((Counter(run_pass(self.replicators[node])) for node in nodes), Counter())
        return counts + (self.coded.run(*nodes) if self.coded else Counter())

    def settle(self):
        """Repairs until no handoff is left. One keeps a recent write for a few seconds."""
        self.repair()
        eventually(lambda: not {"failures", "handoffs"} & self.repair().keys(), "the handoffs are empty")

    def assert_placed(self):
        """Asserts that exactly the primaries have each object, and that every drive has reported the ring's state."""
        ring, secrets = load(self.ring_file), Copies(self.nodes).cluster.secrets
        for name, body in self.expected.items():
            hash_hex = secrets.hash_path(*self.container.split("/")[2:], name)
            lives = [
                self.replicators[node].engines[0].live(ObjectAddress(f"sd{node}", "0", 0, "", hash_hex))
                for node in range(4)
            ]
            holders = {node for node, live in enumerate(lives) if (live.tombstone if body is None else live.data)}
            assert holders == {each.id for each in ring.primaries(ring.partition(bytes.fromhex(hash_hex)))}, name
            self.check(name)
        for node in range(4):
            assert read_layout(self.drive(node), "objects") == ring.power_state
            assert strays(self.drive(node), ring.part_power) == []


@pytest.fixture
def start(tmp_path, monkeypatch):
    lower_threshold(monkeypatch)
    monkeypatch.setattr(backfill, "RING_KNOWN_S", 0.0)
    monkeypatch.setattr(ReloadingRing.__init__, "__defaults__", (0.0, *ReloadingRing.__init__.__defaults__[1:]))

    def started(kind, count=10):
        if "files" in kind:
            write_only_files(monkeypatch)
        growing = Growing(stack.enter_context(StorageNodes(tmp_path, scheme=KINDS[kind])))
        stack.callback(growing.close)
        for number in range(count):
            growing.write(f"o{number}", number)
        return growing

    with ExitStack() as stack:
        yield started


def jobs_of(daemon):
    """Returns the jobs for the policy whose ring grows."""
    return [job for job in daemon.jobs(EVERYTHING) if job.policy_index == 0]


def kinds(*quick):
    return [pytest.param(kind, marks=() if kind in quick else pytest.mark.long) for kind in KINDS]


@pytest.mark.parametrize("kind", kinds("packed"))
def test_writers_with_old_and_new_rings_continue_through_an_increase(start, tmp_path_factory, kind):
    growing, old_rings, is_done = start(kind), tmp_path_factory.mktemp("rings"), []
    for path in (*growing.nodes.directory.glob("*.ring.gz"), growing.nodes.directory / "swift.conf"):
        shutil.copy(path, old_rings)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(growing.nodes, "directory", old_rings)
        proxies = [growing.proxy, growing.nodes.proxy()]

    def write(number):
        for version in itertools.takewhile(lambda _: not is_done, itertools.count()):
            name = f"w{number}-{version % 3}"
            growing.write(name, version, proxies[number])
            growing.check(name, proxies[1 - number])

    writers = [green.spawn(write, number) for number in range(2)]
    try:
        for _ in range(3):
            advance_ring(growing.ring_file)
            growing.repair()
    finally:
        is_done.append(True)
        for writer in writers:
            writer.join()
    growing.settle()
    growing.assert_placed()


@pytest.mark.parametrize("steps", [pytest.param(1, marks=pytest.mark.long), 2], ids=["prepared", "increased"])
@pytest.mark.parametrize("kind", kinds("coded"))
def test_a_lost_drive_is_rebuilt_during_an_increase(start, kind, steps):
    growing = start(kind)
    growing.repair()
    for _ in range(steps):
        state = advance_ring(growing.ring_file)
    shutil.move(growing.drive(0), growing.nodes.directory / "lost")
    growing.drive(0).mkdir()
    mark_stale(Fs(), growing.drive(0))
    for _ in range(3):
        counts = growing.repair()
    assert not counts["failures"] and not counts["without_vote"] and not counts["remove"]
    growing.assert_placed()
    states = SyncStateStore(growing.nodes.device_root(0), growing.nodes.directory / "cache0", "objects", SystemClock())
    assert len(states.ballot("sd0").partitions) == 3 * 2**state.power // 4


@pytest.mark.parametrize("kind", kinds())
def test_a_drive_returns_after_two_increases_and_brings_no_deleted_object_back(start, kind):
    growing = start(kind)
    growing.repair()
    away = growing.drive(0).rename(growing.nodes.directory / "away")
    for _ in range(6):
        advance_ring(growing.ring_file)
    growing.write("o3", 4)
    growing.repair(range(1, 4))
    away.rename(growing.drive(0))
    for name in growing.expected:
        growing.check(name)
    growing.settle()
    growing.assert_placed()


@pytest.mark.parametrize("kind", ["files", pytest.param("packed", marks=pytest.mark.long)])
def test_jobs_of_the_old_power_remove_nothing(start, kind):
    growing = start(kind)
    jobs = [(each, jobs_of(each)) for each in growing.replicators]
    for _ in range(2):
        advance_ring(growing.ring_file)
    assert all(each.run(job) == {"deferred": 1} for each, some in jobs for job in some)
    assert not growing.repair()["remove"]
    growing.assert_placed()


@pytest.mark.parametrize("kind", kinds("packed"))
def test_a_pass_defers_its_jobs_when_the_drive_is_ahead_of_its_ring(start, kind):
    growing = start(kind)
    advance_ring(growing.ring_file)
    daemon = (growing.coded.reconstructors if growing.coded else growing.replicators)[0]
    jobs = jobs_of(daemon)
    (growing.drive(0) / "layout/objects.files").write_bytes(DrivePower(PART_POWER, 0).raised(PART_POWER + 1).encode())
    assert jobs and all(daemon.run(job) == {"deferred": 1} for job in jobs)


@pytest.mark.long
def test_no_step_waits_for_the_rest_of_a_replication_pass(start):
    growing = start("files")
    replicator = growing.replicators[0]
    for _ in range(3):
        jobs = jobs_of(replicator)
        advance_ring(growing.ring_file)
        assert jobs and all(replicator.run(job) == {"deferred": 1} for job in jobs)


@pytest.mark.long
@pytest.mark.parametrize("is_compared", [False, True], ids=["digests", "change tokens"])
def test_members_with_another_power_do_not_count_as_lost_fragments(start, monkeypatch, is_compared):
    growing = start("coded")
    advance_ring(growing.ring_file)
    if is_compared:
        eventually(lambda: growing.coded.run(0)["unchanged"], "a partition is cached as in sync")
    for module in (fragment_calls, object_replication):
        monkeypatch.setattr(module, "power_headers", lambda power: power_headers(power + 1))
    assert growing.coded.run(0)["failures"]
    assert growing.coded.report(0)["reconstruction_stats"]["policies"]["0"]["tolerance"] == 1


def test_a_server_refuses_partitions_of_another_power(start):
    replicator = start("files", 0).replicators[0]
    peer = replicator.rings.seen[0].primaries(1)[0]
    statuses = [
        replicator.calls.client.request(peer, "REPLICATE", "/1", [("X-Objstore-Part-Power", power)]).status
        for power in ("3", "4", "5", "x")
    ]
    assert statuses == [503, 200, 503, 400]


def test_writes_stay_batched_and_the_horizon_waits(start):
    growing = start("packed", 1)
    replicator = growing.replicators[0]

    def is_batched():
        growing.nodes.seen.clear()
        growing.write("small", 0)
        return not growing.nodes.asked("object", "PUT")

    for is_covered in (False, False, True):
        advance_ring(growing.ring_file)
        replicator.tracker.covered.clear()
        eventually(is_batched, "a write needs no PUT, once the channels are open")
        run_pass(replicator)
        assert (("objects", "sd0") in replicator.tracker.covered) == is_covered


class TestRelinker:
    @pytest.fixture
    def growing(self, start):
        return start("files")

    def run(self, growing, *arguments, node=0):
        conf = growing.nodes.directory / "object-server.conf"
        conf.write_text(
            f"[DEFAULT]\nswift_dir = {growing.nodes.directory}\nrecon_cache_path = {growing.nodes.directory}\n"
            f"devices = {growing.nodes.device_root(node)}\n[object-relinker]\nfiles_per_second = 100000\n"
        )
        self.output = StringIO()
        return main([str(conf), *arguments], stdout=self.output, stderr=self.output)

    def test_relink_makes_second_links_and_cleanup_removes_the_first(self, growing):
        files = list(growing.drive(0).glob("objects/*/*/*/*"))
        assert self.run(growing, "relink", "--skip-mount-check") == 2
        advance_ring(growing.ring_file)
        assert self.run(growing, "cleanup", "--skip-mount-check") == 2
        assert self.run(growing, "relink", "--skip-mount-check", "--policy", "silver") == 2
        assert self.run(growing, "relink", "--skip-mount-check", "--policy", "gold", "--workers", "0") == 0
        assert files and all(path.stat().st_nlink == 2 for path in strays(growing.drive(0), PART_POWER + 1))
        assert read_layout(growing.drive(0), "objects") == PowerState(PART_POWER, PART_POWER + 1)
        growing.write("o0", 4)
        assert not growing.repair()["remove"]
        advance_ring(growing.ring_file)
        assert [self.run(growing, "cleanup", "--skip-mount-check", node=node) for node in range(4)] == [0] * 4
        growing.assert_placed()
        recon = json.loads((growing.nodes.directory / "relinker.recon").read_text())
        entry = recon["devices"]["sd0"]["policies"]["0"]
        assert entry["step"] == "cleanup" and entry["parts_done"] == entry["total_parts"] > 0
        assert [each["return_code"] for each in recon["workers"].values()] == [0]

    @pytest.mark.long
    @pytest.mark.parametrize(
        "line",
        ["relink CONF", "CONF relink", "CONF --debug relink", "--device cleanup CONF relink", "--debug relink CONF"],
    )
    def test_the_action_and_the_file_may_come_in_either_order(self, growing, line):
        assert self.run(growing, "relink") == 2
        words, output = line.replace("CONF", str(growing.nodes.directory / "object-server.conf")).split(), StringIO()
        assert main(words, stdout=output, stderr=output) == 2 and "state 'prepared'" in output.getvalue()

    @pytest.mark.long
    def test_only_the_selected_partition_is_linked(self, growing):
        advance_ring(growing.ring_file)
        files = list(growing.drive(0).glob("objects/*/*/*/*"))
        partition = max((path.parts[-4] for path in files), key=int)
        assert self.run(growing, "relink", "--skip-mount-check", "--device", "sd0", "-p", partition) == 0
        assert all((path.stat().st_nlink == 2) == (path.parts[-4] == partition) for path in files)

    @pytest.mark.sampled
    @pytest.mark.parametrize(
        ("arguments", "code", "text"),
        [
            ((), 1, "not mounted"),
            (("--skip-mount-check", "--device", "../x"), 1, "not a device name"),
            (("--policy", "tin"), 78, "policy tin"),
            (("--files-per-second", "-1"), 78, "files_per_second"),
        ],
    )
    def test_problems_are_reported(self, start, arguments, code, text):
        growing = start("files", 0)
        advance_ring(growing.ring_file)
        assert self.run(growing, "relink", *arguments) == code and text in self.output.getvalue()
