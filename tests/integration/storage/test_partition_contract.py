"""The contract of StoredPartition and of the Engine's methods for partitions, on every engine."""

import os
import time

import pytest

from objstore.core.change_tokens import is_same
from objstore.core.errors import DeviceUnavailable, LockTimeout
from objstore.core.policy import MEMORY_ENGINE, Policies, Policy
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.engine import Absent
from objstore.storage.engines import EngineContext, engines_for, local_readers_for
from objstore.storage.memory.engine import MemoryEngine
from objstore.storage.replicas import AuditFailure, DamagedObject, ObjectTimestamps
from objstore.storage.resolve import NOTHING, data_name
from tests.support.objects import (
    SECRETS,
    FileWritingEngine,
    directory_of,
    make_address,
    make_disk_engine,
    make_memory_engine,
    make_packed_engine,
    put,
    ts,
)

ADDRESS = make_address(partition="0")
HASH = ADDRESS.hash_hex
AT = float(int(time.time()) - 3600)
HOUR_NS = 3600 * 10**9


@pytest.fixture(params=[make_disk_engine, make_packed_engine, make_memory_engine], ids=["files", "packed", "memory"])
def engine(request, tmp_path):
    return request.param(tmp_path, SystemClock())


@pytest.fixture
def partition(engine):
    """The partition of ADDRESS, which holds that object."""
    put(engine, ADDRESS, at=AT)
    return engine.partition("sda", 0, "0")


@pytest.fixture
def truncated(engine, partition, tmp_path):
    """The same partition, after the object has lost the end of its body."""
    if isinstance(engine, MemoryEngine):
        engine.drive("sda").find(ADDRESS).files[data_name(ts(AT))].content = b"he"
    elif not isinstance(engine, FileWritingEngine):
        (volume,) = tmp_path.glob("sda/objects/packed/*.v1")
        volume.write_bytes(volume.read_bytes().replace(b"hello", b"he\0\0\0"))
    else:
        os.truncate(directory_of(tmp_path, ADDRESS) / data_name(ts(AT)), 2)
    return partition


def test_a_missing_partition_is_empty(engine):
    partition = engine.partition("sda", 0, "0")
    assert (partition.suffixes(), partition.inventory("abc"), partition.scan()) == ([], [], ([], []))
    assert (partition.open_replica(HASH), partition.stored_size(HASH)) == (None, None)
    assert (partition.live_sets([HASH]), partition.examine(HASH)) == ([NOTHING], Absent())
    assert (partition.confirm([HASH]), list(partition.changed_since(0))) == (set(), [])
    assert engine.partitions("sda", 0) == []


def test_an_unknown_drive_is_refused(engine):
    for method, rest in ((engine.partitions, ()), (engine.partition, ("0",)), (engine.change_tokens, ([0], 0.0))):
        with pytest.raises(DeviceUnavailable):
            method("sdz", 0, *rest)


def test_a_stored_object_is_listed_in_its_own_policy(engine, partition):
    assert (engine.partitions("sda", 0), engine.partitions("sda", 1)) == (["0"], [])
    assert (partition.suffixes(), partition.scan()) == ([ADDRESS.suffix], ([HASH], []))
    (replica,) = partition.inventory(ADDRESS.suffix)
    assert (replica.hash_hex, replica.times) == (HASH, ObjectTimestamps(ts(AT)))
    assert partition.body_bytes([replica]) == partition.stored_size(HASH) == 5


def test_an_object_is_sent_with_its_posts_unmerged(engine, partition):
    engine.post(ADDRESS, ts(AT + 1), {"content-type": "a/b"}, ts(AT + 1))
    engine.post(ADDRESS, ts(AT + 2), {"x-object-meta-k": "v"}, None)
    opened = partition.open_replica(HASH)
    buffer = memoryview(bytearray(8))
    assert buffer[: opened.body.preadinto(buffer, 1)] == b"ello"
    opened.close()
    assert (opened.name, opened.times) == (ADDRESS.name, ObjectTimestamps(ts(AT), ts(AT + 2), ts(AT + 1)))
    assert (opened.data["content-type"], opened.meta["content-type"]) == ("text/plain", "a/b")
    assert opened.meta["x-object-meta-k"] == "v"


def test_a_tombstone_is_sent_and_confirmed_but_not_audited(engine, partition):
    engine.delete(ADDRESS, ts(AT + 1))
    opened = partition.open_replica(HASH)
    assert (opened.name, opened.times.data, opened.data) == (ADDRESS.name, ts(AT + 1), None)
    assert (partition.confirm([HASH]), partition.examine(HASH)) == ({HASH}, Absent())


def test_a_corrupt_object_is_neither_sent_nor_confirmed(engine, truncated):
    with pytest.raises(DamagedObject):
        truncated.open_replica(HASH)
    assert truncated.confirm([HASH]) == set()
    assert engine.live(ADDRESS) == NOTHING


def test_the_audit_learns_the_name_from_the_object(partition):
    with partition.examine(HASH) as stored:
        assert stored.address == ADDRESS


def test_the_audit_reports_corruption_and_leaves_the_quarantine_to_its_caller(engine, truncated):
    with pytest.raises(AuditFailure, match="holds 2 bytes|does not match its CRC32C") as caught:
        truncated.examine(HASH)
    assert caught.value.data == engine.live(ADDRESS).data


def test_a_confirmed_object_is_removed_without_a_tombstone(engine, partition):
    assert not partition.remove_if_empty()
    assert partition.remove_confirmed(ADDRESS.suffix, partition.inventory(ADDRESS.suffix), None) == 1
    assert engine.open(ADDRESS) == Absent(None)
    assert partition.remove_if_empty() and engine.partitions("sda", 0) == []


def test_an_object_that_changed_after_its_confirmation_stays(engine, partition):
    confirmed = partition.inventory(ADDRESS.suffix)
    engine.post(ADDRESS, ts(AT + 1), {}, None)
    assert partition.remove_confirmed(ADDRESS.suffix, confirmed, None) == 0


@pytest.mark.parametrize(("offset_ns", "is_recent"), [(-HOUR_NS, True), (HOUR_NS, False)])
def test_a_recent_object_is_found_and_not_removed(partition, offset_ns, is_recent):
    since_ns = time.time_ns() + offset_ns
    assert list(partition.changed_since(since_ns)) == [HASH] * is_recent
    assert partition.remove_confirmed(ADDRESS.suffix, partition.inventory(ADDRESS.suffix), since_ns) == 1 - is_recent


def test_the_replication_lock_has_one_owner_and_does_not_block_writes(engine, partition):
    with partition.replicating(0.0):
        put(engine, ADDRESS, at=AT + 1)
        with pytest.raises(LockTimeout), engine.partition("sda", 0, "0").replicating(0.0):
            pass
    with partition.replicating(0.0):
        assert engine.live(ADDRESS).timestamp == ts(AT + 1)


def test_the_change_token_stays_until_the_next_write(engine, partition):
    def token():
        return engine.change_tokens("sda", 0, [0], time.time() + 60)[0]

    engine.hashes("sda", 0, "0")
    before = token()
    assert is_same(token(), before)
    engine.delete(ADDRESS, ts(AT + 1))
    assert not is_same(token(), before)


def test_only_an_engine_with_directories_has_a_location_that_exists(engine, partition, tmp_path):
    assert partition.location(HASH).startswith(f"{tmp_path}/sda/objects/0/")
    assert os.path.exists(partition.location(HASH)) == isinstance(engine, FileWritingEngine)
    assert (partition.rsync_directory is None) == isinstance(engine, MemoryEngine)


def test_each_policy_has_its_own_engine(tmp_path):
    (tmp_path / "sda").mkdir()
    policies = Policies([Policy(0, "gold", is_default=True), Policy(1, "tin", engine=MEMORY_ENGINE), Policy(2, "iron")])
    engines = engines_for(policies, EngineContext(Devices(tmp_path, mount_check=False), SECRETS, SystemClock(), Fs()))
    for index, engine in engines.items():
        put(engine, make_address(partition="0", policy_index=index))
        assert engine.partitions("sda", index) == ["0"]
    assert sorted(path.parts[-5] for path in tmp_path.rglob("*.data")) == ["objects", "objects-2"]
    assert local_readers_for(policies).keys() == {0, 2}
