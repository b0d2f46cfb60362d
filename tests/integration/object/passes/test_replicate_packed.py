"""The replication of packed objects over real sockets: in bulk between packing drives, and by SSYNC with all others."""

import shutil
import time
from hashlib import md5

import pytest

from objstore.core.timestamp import Timestamp
from objstore.core.version_names import follow_up_timestamp
from objstore.core.wire.consistency import backfill
from objstore.core.wire.consistency.promise import WritePropagation
from objstore.core.wire.replication import records, summaries
from objstore.core.wire.replication.change_tokens import CONTENT_TYPE as TOKENS
from objstore.object.consistency import aborted_writes, write_notes
from objstore.object.handlers.ssync_records import RecordReceiver
from objstore.object.passes.local_rings import ObjectRings
from objstore.object.passes.replicate.transfer import SmallTransferLimits
from objstore.replication.objects import bulk_push
from objstore.replication.objects.rsync import RsyncPush, RsyncResult
from objstore.runtime.checksum import crc32c
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk import change_tokens
from objstore.runtime.disk.fs import Fs
from objstore.storage.packed.log import Transaction
from tests.support.objects import copy_files
from tests.support.packed import LARGE
from tests.support.replication import RECENT, Copies, make_replicator, run_pass
from tests.support.storage_nodes import StorageNodes

NAME = "/AUTH_r/c/o"
NAMES = [f"/AUTH_r/c/{number}" for number in range(60)]


class PackedCopies(Copies):
    def replicator(self, node, **options):
        return make_replicator(self.nodes, node, **options)

    def live(self, node, name):
        return self.engine(node).live(self.address(name, node)).names

    def on(self, node):
        return [name for name in NAMES if node in self.primaries(name)]


@pytest.fixture
def nodes(tmp_path, monkeypatch):
    monkeypatch.setattr(change_tokens, "STABLE_AFTER_S", 0.0)
    with StorageNodes(tmp_path) as running:
        yield running


@pytest.fixture
def copies(nodes):
    return PackedCopies(nodes)


@pytest.fixture
def commits(monkeypatch):
    """The number of records of each transaction, which takes one sync."""
    sizes, commit = [], Transaction.commit

    def counting(self):
        sizes.append(len(self._parts))
        commit(self)

    monkeypatch.setattr(Transaction, "commit", counting)
    return sizes


def kinds(nodes):
    """The content types of the REPLICATE requests."""
    return {environ.get("CONTENT_TYPE") or None for environ in nodes.asked("object", "REPLICATE")}


def clean_pass(replicator):
    counts = run_pass(replicator)
    assert not counts.get("failures"), counts
    return counts


def vary(copies, node, names):
    """Stores objects of every kind on one node."""
    for number, name in enumerate(names):
        copies.put(node, name, LARGE if number % 7 == 3 else name.encode(), x_object_meta_color="gr\xc3\xbcn")
        if number % 3 == 0:
            copies.post(node, name, RECENT + 1, x_object_meta_color="red")
        if number % 5 == 0:
            typed_at = Timestamp.from_seconds(RECENT + 2)
            copies.engine(node).post(copies.address(name, node), typed_at, {"content-type": "a/b"}, typed_at)
        if number % 4 == 1:
            copies.delete(node, name, RECENT + 3)


def state(copies, node, name):
    found = copies.read(node, name)
    return copies.live(node, name), found and (found[0], dict(found[1]))


@pytest.mark.long
def test_many_partitions_reach_each_peer_in_one_session_and_one_sync(nodes, copies, commits):
    for name in copies.on(0):
        copies.put(0, name)
    commits.clear()
    counts = clean_pass(copies.replicator(0))
    assert all(copies.read(node, name)[0] == b"hello" for name in copies.on(0) for node in copies.primaries(name))
    assert len(nodes.asked("object", "SSYNC")) == len(commits) == 3
    assert sum(commits) == counts["objects"] == 2 * len(copies.on(0))
    assert kinds(nodes) == {summaries.PACKED_CONTENT_TYPE}


@pytest.mark.sampled
@pytest.mark.parametrize("writes_files", [False, True], ids=["records", "files"])
def test_nodes_converge_whatever_the_form_of_the_objects_and_then_only_check_tokens(nodes, copies, writes_files):
    names = [*copies.on(0)[:16], *(name for name in ("/AUTH_r/c/grüße/ 1", "/AUTH_r/c/ü%41", "/AUTH_r/ü/\x1f"))]
    names = [name for name in names if 0 in copies.primaries(name)]
    copies.writes_files = writes_files
    vary(copies, 0, names)
    replicator = copies.replicator(0)
    clean_pass(replicator)
    for name in names:
        assert all(state(copies, node, name) == state(copies, 0, name) for node in copies.primaries(name)), name
    assert (nodes.device_root(1) / "sd1" / "objects" / "packed").exists()
    for _ in range(2):
        clean_pass(replicator)
    nodes.seen.clear()
    clean_pass(replicator)
    assert kinds(nodes) == {TOKENS} and not nodes.asked("object", "SSYNC")


@pytest.mark.sampled
@pytest.mark.parametrize("in_files", ["*", "*.data", "*.meta"])
@pytest.mark.parametrize("is_handoff", [True, False], ids=["handoff", "primary"])
def test_objects_that_a_conversion_has_left_in_both_forms_are_replicated(nodes, copies, is_handoff, in_files):
    names = [name for name in NAMES if (0 in copies.primaries(name)) != is_handoff][:8]
    copies.writes_files = True
    vary(copies, 0, names)
    before = {name: state(copies, 0, name) for name in names}
    for number, name in enumerate(names):
        copies.directory(0, name).rename(nodes.directory / f"files-{number}")
    copies.writes_files = False
    vary(copies, 0, names)
    for number, name in enumerate(names):
        copy_files(nodes.directory / f"files-{number}", copies.directory(0, name), in_files)
    assert {name: state(copies, 0, name) for name in names} == before
    clean_pass(copies.replicator(0))
    for name in names:
        assert all(state(copies, node, name) == before[name] for node in copies.primaries(name)), name
        assert state(copies, 0, name) == (((), None) if is_handoff else before[name])


@pytest.mark.long
def test_a_file_that_the_other_replicas_have_packed_is_packed_too(nodes, copies):
    first, body = copies.primaries(NAME)[0], b"x" * 200_000
    copies.writes_files = True
    copies.put(first, NAME, body)
    replicator = copies.replicator(first)
    for _ in range(2):
        clean_pass(replicator)
    assert not list(nodes.directory.rglob("*.data"))
    assert [copies.read(node, NAME)[0] for node in copies.primaries(NAME)] == [body] * 3


@pytest.mark.long
def test_newer_versions_on_the_peer_are_kept(copies):
    first, second, third = copies.primaries(NAME)
    copies.put(first, NAME)
    copies.put(second, NAME, b"newer", RECENT + 1)
    copies.delete(third, NAME, RECENT + 2)
    assert not clean_pass(copies.replicator(first)).get("objects")
    assert (copies.read(second, NAME)[0], copies.read(third, NAME)) == (b"newer", None)


def test_an_expired_tombstone_is_not_sent_back_to_a_replica_that_has_reclaimed_it(copies):
    first, second, _ = copies.primaries(NAME)
    copies.delete(first, NAME, RECENT - 700_000)
    pushed = copies.replicator(first).deliverer.push_packed(
        next(node for node in copies.ring.primaries(copies.partition(NAME)) if node.id == second),
        f"sd{first}", 0, [copies.partition(NAME)],
    )  # fmt: skip
    assert pushed.complete and not copies.live(second, NAME)


def test_an_expired_tombstone_leaves_replicas_that_are_in_sync(copies):
    for node in copies.primaries(NAME):
        copies.delete(node, NAME, RECENT - 700_000)
    clean_pass(copies.replicator(copies.primaries(NAME)[0]))
    assert not copies.live(copies.primaries(NAME)[0], NAME)


@pytest.mark.parametrize("arrives", [True, False], ids=["in flight", "missed"])
def test_a_recent_write_is_sent_only_if_it_does_not_arrive_by_itself(monkeypatch, copies, arrives):
    monkeypatch.setattr(bulk_push, "SETTLE_S", 60.0)
    first, second, third = copies.primaries(NAME)
    now_s = float(int(time.time()))
    for node in (first, third):
        copies.put(node, NAME, at=now_s)
    replicator = copies.replicator(first)
    replicator.deliverer.sleep = lambda seconds: arrives and copies.put(second, NAME, at=now_s)
    assert clean_pass(replicator)["objects"] == (0 if arrives else 1)
    assert copies.live(second, NAME) == copies.live(first, NAME)


@pytest.mark.long
def test_a_handoff_sends_in_bulk_and_removes_with_one_sync_for_each_partition(copies, commits):
    names = [name for name in NAMES if 0 not in copies.primaries(name)]
    for name in names:
        copies.put(0, name)
    commits.clear()
    counts, partitions = clean_pass(copies.replicator(0)), {copies.partition(name) for name in names}
    assert (counts["remove"], counts["partitions_removed"]) == (len(names), len(partitions))
    assert all(copies.read(node, name) for name in names for node in copies.primaries(name))
    assert not copies.engine(0).partitions("sd0", 0)
    assert len(commits) == 3 + len(partitions)


def test_a_handoff_keeps_its_objects_until_every_primary_has_them(nodes, copies):
    handoff, refusing = copies.handoff(NAME), copies.primaries(NAME)[0]
    copies.put(handoff, NAME)
    nodes.refuses = lambda kind, node, environ: node == refusing
    assert run_pass(copies.replicator(handoff))["failures"]
    assert copies.read(handoff, NAME)


def test_a_handoff_stands_in_for_an_unavailable_drive(nodes, copies):
    away, sender, _ = copies.primaries(NAME)
    copies.put(sender, NAME)
    nodes.unplug(away)
    run_pass(copies.replicator(sender))
    assert copies.read(copies.handoff(NAME), NAME)
    assert all(records.HEADER.upper().replace("-", "_") in str(each) for each in nodes.asked("object", "SSYNC"))


@pytest.mark.long
def test_a_peer_that_fails_costs_one_failure_and_is_compared_again(nodes, copies):
    for name in copies.on(0):
        copies.put(0, name)
    replicator = copies.replicator(0)
    nodes.refuses = lambda kind, node, environ: node == 1
    assert run_pass(replicator)["failures"] == 1
    nodes.refuses = lambda kind, node, environ: False
    clean_pass(replicator)
    assert all(copies.read(node, name) for name in copies.on(0) for node in copies.primaries(name))


def test_a_drive_that_receives_from_another_peer_is_left_for_the_next_pass(monkeypatch, nodes, copies):
    monkeypatch.setattr(bulk_push, "BUSY_ATTEMPTS", 1)
    first, busy, _ = copies.primaries(NAME)
    copies.put(first, NAME)
    replicator = copies.replicator(first)
    with Fs().lock(f"{nodes.device_root(busy)}/sd{busy}/.lock", 1.0):
        assert run_pass(replicator)["failures"] == 1
    assert kinds(nodes) == {summaries.PACKED_CONTENT_TYPE}
    clean_pass(replicator)
    assert copies.read(busy, NAME)


@pytest.fixture
def one_slot_for_notes(monkeypatch):
    """A test must request this fixture before any that starts the servers."""
    monkeypatch.setattr(write_notes, "_SLOTS", 1)


@pytest.fixture
def receiver(monkeypatch, nodes, copies):
    """The RecordReceiver of the second primary of NAME."""
    found, store = {}, RecordReceiver.store

    def noting(self, device, *arguments):
        found[device] = self
        return store(self, device, *arguments)

    monkeypatch.setattr(RecordReceiver, "store", noting)
    first, second, _ = copies.primaries(NAME)
    copies.put(first, NAME)
    clean_pass(copies.replicator(first))
    return found[f"sd{second}"]


def record_of(copies, timestamp):
    headers = {"content-type": "a/b", "etag": md5(b"new").hexdigest(), "x-container-host": "127.0.0.1:1"}
    return records.ReplicatedRecord(
        copies.partition(NAME), "PUT", timestamp.internal, NAME, headers, b"new", crc32c(b"new")
    )


@pytest.mark.long
@pytest.mark.parametrize("upload_s", [0, 3600], ids=["object", "link of a slow upload"])
@pytest.mark.parametrize("is_aborted_first", [True, False])
def test_an_aborted_write_is_refused_or_reported_as_received(copies, receiver, is_aborted_first, upload_s):
    node, now = copies.primaries(NAME)[1], SystemClock().now()
    now = follow_up_timestamp(Timestamp.from_seconds(now.seconds - upload_s)) if upload_s else now
    address = copies.address(NAME, node)
    if is_aborted_first:
        receiver.aborted.withdraw(address, now, ())
    (problem,) = receiver.store(address.device, 0, record_of(copies, now).encode())
    assert (problem is not None) == is_aborted_first == (copies.read(node, NAME)[0] == b"hello")
    assert receiver.aborted.withdraw(address, now, ()) == WritePropagation(not is_aborted_first, frozenset())


def rebuild_young_objects(copies, receiver, device):
    young = record_of(copies, Timestamp.from_seconds(SystemClock().now().seconds - 100))
    frame = b"".join(young._replace(name=name, partition=copies.partition(name)).encode() for name in NAMES)
    assert receiver.store(device, 0, frame) == [None] * len(NAMES)


def test_a_rebuild_of_young_objects_does_not_undo_an_abort(one_slot_for_notes, copies, receiver, monkeypatch):
    monkeypatch.setattr(aborted_writes, "ABORTED_S", 3600.0)
    address, now = copies.address(NAME, copies.primaries(NAME)[1]), SystemClock().now()
    receiver.aborted.withdraw(address, now, ())
    rebuild_young_objects(copies, receiver, address.device)
    assert "aborted" in str(receiver.store(address.device, 0, record_of(copies, now).encode()))


def test_a_rebuild_of_young_objects_leaves_the_notes_of_a_current_write(one_slot_for_notes, copies, receiver):
    address, now = copies.address(NAME, copies.primaries(NAME)[1]), SystemClock().now()
    record = record_of(copies, now)
    assert receiver.store(address.device, 0, record.encode()) == [None]
    rebuild_young_objects(copies, receiver, address.device)
    assert receiver.late._notes[write_notes.key(address, now, "PUT", record.headers["etag"])]
    assert receiver.aborted.withdraw(address, now, ()) == WritePropagation(True, frozenset())


@pytest.mark.sampled
@pytest.mark.parametrize(
    "wrong",
    [
        {"crc": 1},
        {"partition": 99},
        {"name": "/AUTH_r/c"},
        {"timestamp": "never"},
        {"headers": {"content-type": "a/b"}},
    ],
    ids=lambda wrong: next(iter(wrong)),
)
def test_an_invalid_record_costs_the_others_nothing(copies, receiver, wrong):
    node, earlier, later = copies.primaries(NAME)[1], *(Timestamp.from_seconds(RECENT + each) for each in (1, 2))
    frame = record_of(copies, later)._replace(**wrong).encode() + record_of(copies, earlier).encode()
    assert [problem is None for problem in receiver.store(f"sd{node}", 0, frame)] == [False, True]
    assert copies.live(node, NAME) == (f"{earlier.internal}.data",)
    assert "x-container-host" not in copies.read(node, NAME)[1]


def damage(nodes, node, body):
    (volume,) = (nodes.device_root(node) / f"sd{node}" / "objects" / "packed").glob("*.v1")
    with volume.open("r+b") as file:
        file.seek(file.read().index(body))
        file.write(b"?")


def test_a_damaged_record_is_not_sent_and_costs_the_others_nothing(nodes, copies):
    damaged, *others = copies.on(0)
    for name in copies.on(0):
        copies.put(0, name, md5(name.encode()).digest())
    damage(nodes, 0, md5(damaged.encode()).digest())
    run_pass(copies.replicator(0))
    assert not any(copies.live(node, damaged) for node in copies.primaries(damaged))
    assert all(copies.read(node, name) for name in others for node in copies.primaries(name))


def test_a_damaged_record_that_a_read_finds_is_restored_from_a_replica(nodes, copies):
    first, second, _ = copies.primaries(NAME)
    for node in copies.primaries(NAME):
        copies.put(node, NAME, b"precious")
    replicator = copies.replicator(second)
    clean_pass(replicator)
    damage(nodes, first, b"precious")
    node = next(node for node in copies.ring.primaries(copies.partition(NAME)) if node.id == first)
    assert replicator.calls.client.request(node, "GET", f"/{copies.partition(NAME)}{NAME}", []).status == 503
    clean_pass(replicator)
    assert copies.read(first, NAME)[0] == b"precious"


def test_a_backfill_brings_everything_and_confirms_every_partition(nodes, copies, commits):
    names = [name for name in copies.on(0) if name in copies.on(1)]
    vary(copies, 0, names)
    commits.clear()
    ring = ObjectRings(nodes.directory, copies.cluster.policies).seen[0]
    shared = [each for each in range(16) if {0, 1} <= set(copies.primaries_of(each))]
    source = next(node for node in ring.primaries(shared[0]) if node.id == 0)
    reply = copies.replicator(1).calls.catch_up(source, 0, shared[0], backfill.headers_of(1), backfill.encode(shared))
    assert backfill.confirmed(shared, reply.headers, reply.body) == set(shared)
    assert all(state(copies, 1, name) == state(copies, 0, name) for name in names)
    assert sum(size > 0 for size in commits) == 1
    assert len(nodes.asked("object", "SSYNC")) == 1 and None not in kinds(nodes)


@pytest.mark.parametrize(("limits", "is_complete"), [({}, True), ({"objects": 0}, False), ({"bytes": 0}, False)])
def test_a_bulk_push_completes_a_partition_only_with_its_files(copies, limits, is_complete):
    source, target, _ = copies.primaries(NAME)
    copies.put(source, NAME, LARGE)
    replicator, partition = copies.replicator(source), int(copies.partition(NAME))
    replicator.deliverer.small = SmallTransferLimits(**limits)
    node = next(each for each in replicator.rings.seen[0].primaries(partition) if each.id == target)
    pushed = replicator.deliverer.push_packed(node, f"sd{source}", 0, [partition])
    assert (pushed.complete == {partition}) == bool(copies.live(target, NAME)) == is_complete


@pytest.mark.long
@pytest.mark.parametrize("is_handoff", [False, True])
def test_files_go_by_rsync_and_packed_objects_beside_them_as_records(nodes, copies, is_handoff):
    names = [f"/AUTH_r/c/{number}" for number in range(200)]
    large, small, replaced = [name for name in names if copies.partition(name) == copies.partition(names[0])][:3]
    start = copies.handoff(large) if is_handoff else copies.primaries(large)[0]
    for node in copies.primaries(large):
        copies.put(node, replaced, at=RECENT - 1)
    for name in (large, small, replaced):
        copies.put(start, name, b"small" if name == small else LARGE)
    sent = set()

    class Copying(RsyncPush):
        def run(self, command, partition_path, cancelled):
            *suffixes, target = command[command.index("--") + 1 :]
            _, device, below = target.split("/", 2)
            for suffix in suffixes:
                there = nodes.device_root(int(device[2:])) / device / below / suffix
                shutil.copytree(f"{partition_path}/{suffix}", there, dirs_exist_ok=True)
            sent.update(suffixes)
            return RsyncResult(len(suffixes))

    replicator = copies.replicator(start, rsync=Copying("{ip}::object"))
    replicator.deliverer.small = SmallTransferLimits(0, 0)
    counts = clean_pass(replicator)
    assert sent == {copies.address(name, start).suffix for name in (large, replaced)}
    assert counts["objects"] == counts["rsync"] == (3 if is_handoff else 2)
    for node in copies.primaries(large):
        assert [copies.read(node, name)[0] for name in (large, small, replaced)] == [LARGE, b"small", LARGE]


@pytest.mark.long
@pytest.mark.parametrize("body", [b"small", LARGE], ids=["small", "large"])
@pytest.mark.parametrize("writes_files", [False, True], ids=["records", "files"])
def test_a_tombstone_replaces_a_body_with_the_same_timestamp(copies, writes_files, body):
    *holders, deleter = copies.primaries(NAME)
    copies.writes_files = writes_files
    for node in holders:
        copies.put(node, NAME, body)
    copies.delete(deleter, NAME, RECENT)
    for node in copies.primaries(NAME):
        clean_pass(copies.replicator(node))
    tombstone = f"{Timestamp.from_seconds(RECENT).internal}.ts"
    assert {copies.live(node, NAME) for node in copies.primaries(NAME)} == {(tombstone,)}
