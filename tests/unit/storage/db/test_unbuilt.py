"""A container that is only a record in the row journal behaves like one with a file, until it gets that."""

import errno
import shutil
import time
from pathlib import Path

import pytest

from objstore.container.template import ContainerTemplate
from objstore.core.change_tokens import UNSTABLE
from objstore.core.errors import DriveFull
from objstore.core.listing import Selection
from objstore.core.part_power import partition_at
from objstore.core.wire.container_change import confirmed
from objstore.replication.databases.relocation import unmoved
from objstore.runtime.disk.fs import Fs
from objstore.storage.db import losses, on_disk, page_checksums, second_copy
from objstore.storage.db import metadata as meta
from objstore.storage.db.container.broker import KIND, ContainerBroker, page_of
from objstore.storage.db.damage import Loss
from objstore.storage.db.database import Databases
from objstore.storage.db.location import CONTAINERS
from objstore.storage.db.pending import journal
from objstore.storage.db.pending.journal_file import STRIPE_BYTES
from objstore.storage.db.pending.records import object_record
from objstore.storage.db.replication.inbound import install
from objstore.storage.db.replication.summary import build_together, container_stat_of, unbuilt_stat_of
from tests.support.databases import LOGGER, NOW, SECRETS, device, make_container, row, time_of
from tests.support.recording_fs import PowerCut, RecordingFs

POWER = 4
ITEMS = meta.with_timestamp([("X-Container-Meta-Colour", "grün")], NOW)
LATER = time_of(50)


@pytest.fixture
def broker_of(tmp_path):
    """Each call stands for another process."""

    def broker_of(name="c", fs=None, power=POWER):
        opened.append(databases := Databases(KIND, LOGGER, fs or Fs(time.sleep)))
        hash_hex = SECRETS.hash_path("AUTH_v", name)
        database = databases.at(device(tmp_path), str(partition_at(hash_hex, power)), hash_hex)
        return ContainerBroker(database)

    opened = []
    yield broker_of
    for each in opened:
        each.close()


@pytest.fixture
def create(broker_of):
    def create(name="c", *rows, **options):
        broker = broker_of(name, **options)
        assert ContainerTemplate().create(broker, "AUTH_v", name, NOW, 2, ITEMS, may_stay_unbuilt=True)
        if rows:
            broker.add_many([row(each, policy=2) for each in rows])
        assert len(rows) > 99 or not has_file(broker)
        return broker

    return create


def viewed(broker):
    def read(connection, state):
        return page_of(connection, Selection(999), None, with_unshown=False, with_seal=False).body

    state, body = broker.view(read, is_complete=True)
    return state.info._replace(id=""), body


def has_file(broker):
    return bool(broker.database.location.files())


def journal_path(broker):
    return Path(journal.journal_of(broker.database.location).path)


def build(*brokers):
    build_together(brokers[0].database.shared, [each.database.location for each in brokers])


def test_a_short_life_takes_one_sync_for_each_step_and_no_file(create):
    create("first", fs=(fs := RecordingFs()))
    fs.events.clear()
    broker = create("c", "k", fs=fs)
    assert broker.delete(LATER, is_final=True).is_empty is False
    broker.add(row("k", at=2, deleted=1, policy=2))
    assert not broker.close(time_of(40), "yes", if_empty=True).is_deleted
    assert broker.delete(LATER, is_final=True).is_deleted and broker.delete(confirmed(LATER), is_final=True).is_deleted
    assert viewed(broker)[0].is_deleted and losses.inspect(broker.database) is Loss.NONE
    assert [event for event in fs.events if event[0].startswith("sync")] == [("sync", journal_path(broker).name)] * 6
    assert not Path(broker.database.location.directory).exists()


@pytest.mark.parametrize("need", [build, ContainerBroker.info, lambda broker: broker.exists])
def test_the_file_has_what_the_records_had(create, broker_of, need):
    before = viewed(broker := create("c", "a", "b"))
    assert (before[0].object_count, before[0].storage_policy_index, meta.parse(before[0].metadata)) == (2, 2, ITEMS)
    need(broker_of())
    location = broker.database.location
    assert page_checksums.has_checksums(location.new_path) and not journal.pending_bytes(location)
    assert viewed(broker) == before and second_copy.read(Fs(), location).id == broker.info().id != ""
    assert losses.inspect(broker.database) is Loss.NONE


def test_many_rows_build_the_file(create):
    broker = create("c", *(f"name-{number}" for number in range(200)))
    assert viewed(broker)[0].object_count == 200 and has_file(broker)


def test_a_batch_shares_its_syncs_and_has_its_summaries(create, monkeypatch):
    brokers, rounds = [create(f"c{number}", "k") for number in range(20)], []
    for name in ("sync_together", "sync_directories"):
        monkeypatch.setattr(Fs, name, lambda self, items: rounds.append(len(items)))
    build(*brokers)
    assert len(rounds) == 3
    monkeypatch.setattr("objstore.storage.db.replication.summary.read_file", None)
    assert [container_stat_of(each.database.location) for each in brokers] == [each.info() for each in brokers]


def test_a_row_that_arrives_during_the_build_stays(create, broker_of):
    broker = create("c", "a")

    class Slow(Fs):
        def sync_together(self, fds):
            journal.journal_of(location).append(Fs(), [journal.JournalAppend(location, late)])

    location, late = broker.database.location, object_record(row("b", policy=2))
    build(broker_of(fs=Slow()))
    assert has_file(broker) and viewed(broker)[0].object_count == 2


def test_the_creation_stays_in_the_journal_until_the_name_of_the_file_is_durable(create, broker_of):
    class Killed(Fs):
        def rename(self, source, target):
            super().rename(source, target)
            raise PowerCut

    location = create().database.location
    with pytest.raises(PowerCut):
        broker_of(fs=Killed()).database.shared.unbuilt.build([location])
    broker_of(fs=(fs := RecordingFs())).database.flush()
    assert ("sync directory", location.directory) in fs.events and not journal.pending_bytes(location)


@pytest.mark.parametrize("rival", ["row", "build"])
def test_a_logged_change_is_repeated_if_another_has_come_first(create, broker_of, rival):
    broker, seen = create(), []
    location, other = broker.database.location, broker_of().database.shared

    def change(connection):
        seen.append(connection.execute("SELECT count(*) FROM object").fetchone()[0])
        if len(seen) == 1:
            journal.journal_of(location).append(Fs(), [journal.JournalAppend(location, object_record(row("rival")))])
            if rival == "build":
                other.unbuilt.build([location])
        return None, [object_record(row("own"))]

    broker.database.log(change)
    assert seen == [0, 1]


def test_no_second_database_can_take_its_place(create, broker_of, tmp_path):
    broker = create("c", "k")
    assert not broker_of().create("AUTH_v", "c", LATER, LATER, 0) and not has_file(broker)
    assert not broker_of(power=POWER + 9).create("AUTH_v", "c", LATER, LATER, 0)
    for power in (POWER, POWER + 9):
        assert (
            ContainerTemplate().create(broker_of(power=power), "AUTH_v", "c", LATER, 0, {}, may_stay_unbuilt=True)
            is None
        )
    (tmp_path / "other").mkdir()
    arrived = shutil.copy(make_container(tmp_path / "other").database.current(), tmp_path / "arrived")
    assert not install(broker_of().database, str(arrived), None)
    assert (broker.info().put_timestamp, broker.info().object_count) == (NOW.internal, 1)


def test_daemons_and_other_partition_powers_find_it(create, broker_of):
    location = (broker := create("c", "k")).database.location
    place, partition = (location.device_path, CONTAINERS), int(location.partition)
    assert on_disk.partitions(*place) == [partition] and list(on_disk.locations(*place, partition)) == [location]
    tokens = on_disk.change_tokens(*place, [partition, partition + 1], time.time() + 9)
    assert len({*tokens, UNSTABLE}) == 3 and tokens[:1] == on_disk.change_tokens(*place, [partition], time.time() + 9)
    assert on_disk.file_signature(location) is not None and list(unmoved(*place, POWER + 9)) == [location]
    assert unbuilt_stat_of(location) == viewed(broker)[0]
    (moved := broker_of(power=POWER + 9)).add(row("l", policy=2))
    assert viewed(moved) == viewed(broker) and viewed(broker)[0].object_count == 2 and not has_file(broker)
    assert tokens[:1] != on_disk.change_tokens(*place, [partition], time.time() + 9)


def test_a_new_journal_keeps_it_however_old_it_is(create, monkeypatch):
    before = viewed(broker := create("c", "k"))
    monkeypatch.setattr(journal, "_ORPHANED_AFTER_NS", 0)
    size = journal_path(broker).stat().st_size
    create("other", "x" * STRIPE_BYTES)
    assert journal_path(broker).stat().st_size > size and viewed(broker) == before and not has_file(broker)


def test_a_full_drive_still_lists_it(create, broker_of):
    create("c", *(f"name-{number}" for number in range(200)))
    broker = broker_of(fs=RecordingFs(fail={"make": OSError(errno.ENOSPC, "No space left on device")}))
    assert viewed(broker)[0].object_count == 200
    with pytest.raises(DriveFull):
        broker.info()


@pytest.mark.parametrize("harm", ["missing", "creation", "row"])
def test_a_loss_in_the_journal_keeps_its_settings_and_marks_its_rows(create, broker_of, harm):
    path = journal_path(create("c", "k"))
    data = path.read_bytes()
    if harm == "missing":
        path.unlink()
    else:
        at = (data.find if harm == "creation" else data[:STRIPE_BYTES].rfind)(b":gAIo") + 9
        path.write_bytes(bytes(byte ^ (index % STRIPE_BYTES == at) for index, byte in enumerate(data)))
    journal.journal_at.cache_clear()
    broker = broker_of()
    losses.inspect(broker.database)
    info = viewed(broker)[0]
    assert (info.storage_policy_index, meta.parse(info.metadata)) == (2, ITEMS)
    assert losses.inspect(broker.database) is Loss.ROWS


def test_an_older_journal_does_not_undo_its_deletion(create, broker_of):
    older = journal_path(broker := create()).read_bytes()
    broker.delete(LATER, is_final=True)
    journal_path(broker).write_bytes(older)
    journal.journal_at.cache_clear()
    assert losses.inspect((broker := broker_of()).database) is Loss.ROWS and viewed(broker)[0].is_deleted
