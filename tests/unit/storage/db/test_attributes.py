"""The attributes of a database file save work, and never change a result."""

import errno
import os
import time
from contextlib import closing
from pathlib import Path

import pytest

from objstore.container.batch_reports import read_stat
from objstore.container.passes.replicate import ContainerReplicationHooks
from objstore.container.report_state import IN_DOUBT, is_in_doubt, needs_report
from objstore.container.template import ContainerTemplate
from objstore.jobs.lifecycle.discovery import names_if_has_rules
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.container.stat import read_info
from objstore.storage.db.container.stat_changes import set_policy
from objstore.storage.db.maintenance.snapshot import read_snapshot
from objstore.storage.db.replication import summary
from objstore.storage.db.replication.inbound import assign_new_id
from objstore.storage.db.replication.summary import container_stat_of, summary_of
from tests.support.databases import NOW, make_account, make_container, row, time_of


@pytest.fixture
def opened(monkeypatch):
    """The paths that are opened for a summary."""
    paths, read_file = [], summary.read_file
    monkeypatch.setattr(summary, "read_file", lambda path, *more: paths.append(path) or read_file(path, *more))
    return paths


@pytest.fixture
def broker(tmp_path):
    broker = make_container(tmp_path, create=False)
    ContainerTemplate().create(broker, "AUTH_v", "c", NOW, 0, {})
    return broker


def path_of(broker):
    return broker.database.location.new_path


def set_modified(broker, at_s):
    os.utime(path_of(broker), (at_s, at_s))


def refuse(*_):
    raise OSError(errno.EOPNOTSUPP, "Operation not supported")


def test_no_daemon_opens_a_new_container(broker, opened):
    location = broker.database.location
    stored = summary_of(location)
    assert container_stat_of(location) == broker.info()
    assert names_if_has_rules(location) is None
    assert not opened
    os.removexattr(path_of(broker), "user.objstore.summary")
    assert summary_of(location) == stored and opened


@pytest.mark.parametrize("make", [make_container, make_account])
def test_a_database_is_opened_once_for_each_change(tmp_path, opened, make):
    broker = make(tmp_path)
    for count in (1, 2):
        set_modified(broker, count)
        assert summary_of(broker.database.location) == summary_of(broker.database.location)
        assert len(opened) == count


def test_a_change_by_another_program_is_seen_at_once(broker):
    with closing(Connection(path_of(broker))) as connection, connection:
        connection.execute("UPDATE container_info SET put_timestamp = ?", (time_of(9).internal,))
    assert container_stat_of(broker.database.location).put_timestamp == time_of(9).internal


def test_nothing_is_stored_while_a_write_could_keep_the_modification_time(broker, opened, monkeypatch):
    set_modified(broker, 1000)
    monkeypatch.setattr(time, "time", lambda: 1000.5)
    for _ in range(2):
        summary_of(broker.database.location)
    assert len(opened) == 2


def test_a_summary_from_before_a_reboot_is_ignored(broker, opened, monkeypatch):
    monkeypatch.setattr(summary, "boot_id", lambda: -1)
    assert summary_of(broker.database.location) and opened


def test_a_container_with_pending_rows_needs_a_broker(broker):
    broker.add(row("o"))
    assert container_stat_of(broker.database.location) is None
    assert broker.info().object_count == container_stat_of(broker.database.location).object_count == 1


def test_a_merge_for_a_report_leaves_a_summary_that_the_next_write_invalidates(broker, opened):
    location = broker.database.location
    for count in range(1, 20):
        broker.add(row(f"o{count}"))
        assert read_stat(broker).object_count == summary_of(location).shared.max_row == count
    assert not opened
    broker.post(time_of(9), {}, lambda metadata: None)
    assert read_stat(broker) == broker.info() and opened


def test_the_summary_of_a_replaced_file_is_not_stored_with_its_successor(broker, opened):
    overview = broker.database.read(lambda connection: summary.read_overview(connection, "containers"))
    summary.store(path_of(broker), os.stat(path_of(broker)).st_ino + 1, overview._replace(stat=None))
    assert container_stat_of(broker.database.location) == broker.info()


@pytest.mark.parametrize("value", [b"", b"\xff", b"7", b"[]", b'["key", 1]'])
def test_a_malformed_attribute_is_ignored(broker, value):
    before = broker.info()
    for name in ("summary", "reported"):
        os.setxattr(path_of(broker), f"user.objstore.{name}", value)
    assert container_stat_of(broker.database.location) == broker.info() == before


def test_an_acknowledgement_does_not_change_the_database(broker, opened):
    for count, name in enumerate(("a", "b"), 1):
        broker.add(row(name))
        info = broker.info()
        content = Path(path_of(broker)).read_bytes()
        assert needs_report(info)
        broker.acknowledge(info)
        assert Path(path_of(broker)).read_bytes() == content
        assert not needs_report(broker.info()) and not needs_report(container_stat_of(broker.database.location))
        assert read_snapshot(Path(path_of(broker))).stat["reported_object_count"] == count


@pytest.mark.parametrize(
    "change",
    [
        lambda broker: broker.reported(*IN_DOUBT),
        lambda broker: broker.database.write(lambda connection: assign_new_id(connection, "containers", "sdb")),
        lambda broker: broker.database.write(lambda connection: set_policy(connection, read_info(connection), 1, "1")),
    ],
    ids=["partial report", "new replica", "other policy"],
)
def test_an_acknowledgement_is_withdrawn(broker, change):
    broker.acknowledge(broker.info())
    change(broker)
    assert is_in_doubt(broker.info())


def test_an_acknowledgement_clears_the_columns_so_that_the_next_one_needs_no_commit(broker):
    broker.reported(NOW.internal, "0", 5, 5)
    broker.acknowledge(broker.info())
    assert is_in_doubt(broker.database.read(read_info)) and not needs_report(broker.info())
    broker.add(row("a"))
    info, content = broker.info(), Path(path_of(broker)).read_bytes()
    broker.acknowledge(info)
    assert Path(path_of(broker)).read_bytes() == content and not needs_report(broker.info())


def test_the_report_of_a_deletion_needs_no_commit_and_permits_the_removal(broker):
    hooks = ContainerReplicationHooks(None, None, None)
    broker.delete(time_of(5), is_final=True)
    broker.database.flush()
    content = Path(path_of(broker)).read_bytes()
    assert not broker.database.read(hooks.may_go)
    broker.acknowledge(broker.info())
    assert broker.database.read(hooks.may_go) and Path(path_of(broker)).read_bytes() == content


def test_without_attributes_an_acknowledgement_is_committed(broker, monkeypatch):
    broker.acknowledge(broker.info())
    for name in ("getxattr", "setxattr", "removexattr"):
        monkeypatch.setattr(os, name, refuse)
    broker.acknowledge(broker.info())
    assert not needs_report(broker.database.read(read_info))
    assert not needs_report(container_stat_of(broker.database.location))
