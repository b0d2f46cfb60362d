"""Database audits detect corruption and correct the counts from the rows."""

import itertools
import json
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from objstore.backend.daemon import database_auditor
from objstore.backend.daemon.database_auditor import DatabaseAuditor
from objstore.backend.daemon.pace import Pacer
from objstore.backend.daemon.pass_ import EVERYTHING, FAILURES, PassReport, PassScope
from objstore.core.listing import Selection
from objstore.runtime import green
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.drive_health import DRIVES
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import connection, file_copy, live_copy
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.maintenance.audit import audit
from objstore.storage.db.merge import ContainerRow
from tests.support.damage import damage, emptied, zeroed
from tests.support.databases import LOGGER, make_account, make_container, row, time_of, without_checksums


def audited(broker, tmp_path, scope=EVERYTHING):
    """The counts of every job of a pass."""
    the_pass = DatabaseAuditor("x-auditor", broker.database.shared, Devices(tmp_path, False), LOGGER)
    return [the_pass.run(job) for job in the_pass.jobs(scope)]


def spoil(broker, name, change, **more):
    """Corrupts the pages of a table or an index, and discards cached copies of them."""
    path = broker.database.location.current()
    damage(path, name, change, **more)
    broker.database.shared.handles.forget(path)


def full_container(tmp_path):
    broker = make_container(tmp_path)
    broker.add_many([row(f"o{number:04}", size=3, policy=number % 2) for number in range(500)])
    broker.add_many([row("o0000", 5, deleted=1)])
    broker.database.flush()
    return broker


def full_account(tmp_path):
    broker = make_account(tmp_path)
    for number in range(4):
        broker.report(ContainerRow(f"c{number}", time_of(1).internal, "0", number, 10, 0, number % 2))
    broker.report(ContainerRow("c0", time_of(1).internal, time_of(2).internal, 0, 0, 1, 0))
    broker.database.flush()
    return broker


@pytest.mark.parametrize("make", [full_container, full_account, make_container, make_account])
def test_a_sound_database_passes(tmp_path, make):
    assert audited(make(tmp_path), tmp_path) == [{"passed": 1}]


@pytest.mark.parametrize(
    "what", ["cut short", "zeroed page", "lost rows", "zeroed index", "emptied", "no stat row", "no table"]
)
def test_a_damaged_database_goes_to_quarantine(tmp_path, what):
    broker = full_container(tmp_path)
    path = Path(broker.database.location.current())
    data = path.read_bytes()
    match what:
        case "cut short":
            path.write_bytes(data[: len(data) // 2])
        case "zeroed page":
            spoil(broker, "object", zeroed, leaves=1)
        case "lost rows":
            spoil(broker, "object", emptied, leaves=1)
        case "zeroed index":
            spoil(broker, "ix_object_deleted_name", zeroed, leaves=1)
        case "emptied":
            path.write_bytes(b"")
        case "no stat row":
            broker.database.write(lambda opened: opened.execute("DELETE FROM container_info"))
        case "no table":
            broker.database.write(lambda opened: opened.execute("DROP TABLE policy_stat"))
    assert audited(broker, tmp_path) == [{"quarantined": 1, FAILURES: 1}]
    assert not path.exists()
    assert list((tmp_path / "sda1" / "quarantined" / "containers").iterdir())


def listed(broker):
    """Names, from the index."""
    if isinstance(broker, ContainerBroker):
        return [item["name"] for item in json.loads(broker.listing(Selection(limit=10000), 1))]
    return [item[0] for item in broker.page(Selection(limit=10000))[1]]


def renamed(page):
    """Another name for every second row or so: a search for it goes astray."""
    return page.replace(b"1", b"0")


@pytest.mark.parametrize("change", [emptied, renamed])
@pytest.mark.parametrize("make", [full_container, full_account])
def test_a_damaged_index_is_made_anew(tmp_path, make, change):
    with without_checksums():
        broker = make(tmp_path)
    names, info = listed(broker), broker.info()
    index = "ix_object_deleted_name" if make is full_container else "ix_container_deleted_name"
    spoil(broker, index, change)
    assert audited(broker, tmp_path) == [{"reindexed": 1, FAILURES: 1}]
    assert (listed(broker), broker.info()) == (names, info)
    assert audited(broker, tmp_path) == [{"passed": 1}]


def test_a_row_that_came_while_the_index_was_damaged_replaces_the_older_one(tmp_path):
    with without_checksums():
        broker = full_container(tmp_path)
    names = listed(broker)
    spoil(broker, "ix_object_deleted_name", renamed)
    broker.add_many([row("o0001", 9, policy=1, size=8), row("o0003", 9, policy=1, deleted=1)])
    assert sorted(listed(broker)) != names
    assert audited(broker, tmp_path) == [{"reindexed": 1, FAILURES: 1}]
    assert listed(broker) == [name for name in names if name != "o0003"]
    assert broker.policies()[1].object_count == len(names) - 1
    assert audited(broker, tmp_path) == [{"passed": 1}]


@pytest.mark.parametrize(
    ("make", "wrong"),
    [
        (full_container, "UPDATE policy_stat SET object_count = object_count + 1"),
        (full_container, "UPDATE policy_stat SET bytes_used = 0 WHERE storage_policy_index = 1"),
        (full_container, "DELETE FROM policy_stat WHERE storage_policy_index = 1"),
        (full_container, "INSERT INTO policy_stat VALUES (9, 1, 1)"),
        (full_account, "UPDATE policy_stat SET container_count = 7"),
        (full_account, "UPDATE account_stat SET bytes_used = bytes_used - 1"),
    ],
)
def test_counts_are_made_to_follow_the_rows(tmp_path, make, wrong):
    broker = make(tmp_path)
    before = broker.info()
    broker.database.write(lambda opened: opened.execute(wrong))
    assert audited(broker, tmp_path) == [{"recounted": 1, FAILURES: 1}]
    assert broker.info() == before
    assert audited(broker, tmp_path) == [{"passed": 1}]


def test_rows_still_pending_are_counted(tmp_path):
    broker = make_container(tmp_path)
    broker.add_many([row("a")])
    assert audited(broker, tmp_path) == [{"passed": 1}]


def test_an_audit_changes_no_byte(tmp_path):
    path = Path(full_container(tmp_path).database.location.current())
    before = path.read_bytes()
    assert not audit(str(path), "containers").damage
    assert path.read_bytes() == before


def test_a_read_that_spans_an_outage_of_the_drive_is_not_followed_by_a_rest(tmp_path, monkeypatch):
    def interrupted(*args):
        DRIVES.find(broker.database.location.device_path).outages += 1
        return audit(*args)

    pace, broker = Pacer(1e-6), full_container(tmp_path)
    the_pass = DatabaseAuditor("x", broker.database.shared, Devices(tmp_path, False), LOGGER, pace)
    monkeypatch.setattr(database_auditor, "audit_in_place", interrupted)
    (job,) = the_pass.jobs(EVERYTHING)
    assert the_pass.run(job) == {"passed": 1}
    assert pace.wait_s(green.monotonic()) == 0


@pytest.mark.parametrize("large_bytes", [1 << 30, 0], ids=["small", "large"])
def test_reading_without_room_for_a_copy_is_followed_by_a_pause(tmp_path, monkeypatch, large_bytes):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", large_bytes)
    monkeypatch.setattr(file_copy, "_FREE_FACTOR", 1 << 60)
    pace, broker = Pacer(1e-6), full_container(tmp_path)
    the_pass = DatabaseAuditor("x", broker.database.shared, Devices(tmp_path, False), LOGGER, pace)
    (job,) = the_pass.jobs(EVERYTHING)
    assert pace.wait_s(green.monotonic()) == 0
    the_pass.run(job)
    assert pace.wait_s(green.monotonic()) > 0


@pytest.mark.parametrize(("share", "pause_s"), [(0.25, 3), (1.0, 0)])
def test_a_paced_statement_pauses_in_proportion_to_its_work(monkeypatch, share, pause_s):
    pauses = []
    clock = SimpleNamespace(thread_time=lambda: next(readings), sleep=pauses.append)
    readings = itertools.count()
    monkeypatch.setattr(connection, "time", clock)
    with closing(Connection(":memory:")) as paced:
        connection.pace(paced, lambda: share)
        paced.execute("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 9999) SELECT max(i) FROM n")
    assert set(pauses) == {pause_s}


def test_scope_narrows_the_jobs(tmp_path):
    broker = make_container(tmp_path)
    assert len(audited(broker, tmp_path, PassScope(partitions=frozenset({7})))) == 1
    assert not audited(broker, tmp_path, PassScope(partitions=frozenset({8})))
    assert not audited(broker, tmp_path, PassScope(devices=frozenset({"sdz"})))


def test_a_device_that_cannot_be_read_is_a_failure(tmp_path):
    broker = make_container(tmp_path)
    (tmp_path / "sdb1").mkdir()
    (tmp_path / "sdb1" / "containers").symlink_to("containers")
    assert audited(broker, tmp_path) == [{FAILURES: 1}, {"passed": 1}]


def test_a_database_that_is_moved_during_its_audit_is_not_a_failure(tmp_path, monkeypatch):
    def after_the_move(path):
        Path(path).rename(tmp_path / "elsewhere")
        return key_if_large(path)

    key_if_large = database_auditor.key_if_large
    monkeypatch.setattr(database_auditor, "key_if_large", after_the_move)
    assert audited(make_container(tmp_path), tmp_path) == [{}]


def test_recon_hears_of_the_pass(tmp_path):
    broker = make_container(tmp_path)
    the_pass = DatabaseAuditor("container-auditor", broker.database.shared, Devices(tmp_path, False), LOGGER)
    entries = the_pass.finished(PassReport(5.0, 2.0, 3, {"passed": 2, FAILURES: 1}))
    assert entries == {
        "container_auditor_pass_completed": 2.0,
        "container_audits_since": 5.0,
        "container_audits_passed": 2,
        "container_audits_failed": 1,
        "quarantined_items": 0,
    }


def test_recon_hears_how_many_databases_lie_in_quarantine(tmp_path):
    broker = make_container(tmp_path)
    for place in ("sdb1/quarantined/containers/a", "sdb2/quarantined/containers/b", "sdb2/quarantined/accounts/c"):
        (tmp_path / place).mkdir(parents=True)
    the_pass = DatabaseAuditor("container-auditor", broker.database.shared, Devices(tmp_path, False), LOGGER)
    assert len(list(the_pass.jobs(EVERYTHING))) == 1
    assert the_pass.finished(PassReport(5.0, 2.0, 1, {}))["quarantined_items"] == 2


def test_a_large_file_is_read_once_a_day_or_on_request(tmp_path, monkeypatch):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", 0)
    broker, read = full_container(tmp_path), []
    monkeypatch.setattr(database_auditor, "has_healthy_copy", lambda *arguments: read.append(arguments) or True)

    def reads(scope=EVERYTHING):
        read.clear()
        assert audited(broker, tmp_path, scope) == [{"passed": 1}]
        return len(read)

    assert [reads(), reads(), reads(PassScope(is_once=True))] == [1, 0, 1]
    monkeypatch.setattr(database_auditor, "LARGE_INTERVAL_S", 0)
    assert reads() == 1


def test_the_auditor_vacuums(tmp_path, monkeypatch):
    monkeypatch.setattr(live_copy, "LARGE_BYTES", 0)
    broker = make_container(tmp_path)
    broker.add_many([row(f"o{number:04}" * 20) for number in range(1000)])
    broker.database.write(lambda opened: opened.execute("DELETE FROM object"))
    assert audited(broker, tmp_path) == [{"passed": 1, "vacuumed": 1}]
