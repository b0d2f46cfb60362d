"""The auditor gives a database checksums only if its audit and a majority of its replicas vouch for it."""

from collections import Counter
from contextlib import closing
from dataclasses import replace

import pytest

from objstore.backend.daemon.database_auditor import DatabaseAuditor
from objstore.backend.daemon.database_formats import ChecksumUpkeep
from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.backend.inventory import formats
from objstore.backend.inventory.formats import PeerConfirmation
from objstore.http.client.refusals import PeerRefusals
from objstore.http.wsgi.response import plain
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.sql_header import SUSPENDED_ID
from objstore.storage.db.page_checksums import has_checksums
from tests.support.database_replicas import LOGGER, Replicas
from tests.support.databases import row, time_of, without_checksums
from tests.support.identities import KEYED
from tests.support.storage_nodes import StorageNodes

ROWS = [row(f"o{number}") for number in range(5)]
QUOTA = "X-Container-Meta-Quota-Bytes"


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(tmp_path, nodes=3) as running:
        yield running


@pytest.fixture
def replicas(nodes, monkeypatch):
    monkeypatch.setattr(formats, "ROWS_AT_ONCE", 2)
    monkeypatch.setattr(formats, "_SETTLING_S", 0.0)
    with closing(Replicas(nodes, "container")) as found:
        yield found


def make(replicas, *rows_of_replicas):
    """Creates replicas without checksums, each with its own rows."""
    with without_checksums():
        brokers = replicas.make_all()
    for broker, rows in zip(brokers, rows_of_replicas, strict=False):
        broker.add_many(rows)
    return brokers


def audited(replicas, position=0, identity=KEYED):
    devices = Devices(replicas.nodes.device_root(replicas.order()[0][position].id), False)
    upkeep = ChecksumUpkeep(PeerConfirmation.of(replicas.cluster, replicas.kind, identity))
    auditor = DatabaseAuditor("auditor", replicas.databases, devices, LOGGER, checksums=upkeep)
    return sum((Counter(auditor.run(job)) for job in auditor.jobs(EVERYTHING)), Counter())


def gains_checksums(replicas, position=0):
    counts = audited(replicas, position)
    is_added = has_checksums(replicas.broker(position).database.current())
    assert counts["checksums_added" if is_added else "without_checksums"] == 1
    return is_added


@pytest.mark.parametrize("kind", ["account", "container"])
def test_the_auditor_adds_checksums_that_are_missing_or_suspended(nodes, kind):
    with closing(Replicas(nodes, kind)) as replicas:
        database = make(replicas)[0].database
        assert not has_checksums(database.current())
        assert gains_checksums(replicas) and audited(replicas) == {"passed": 1}
        database.write(lambda connection: connection.execute(f"PRAGMA application_id = {SUSPENDED_ID}"))
        assert not has_checksums(database.current())
        assert gains_checksums(replicas)


@pytest.mark.parametrize("status", [401, 403])
def test_a_refusal_of_the_comparison_is_logged_and_counted(replicas, status, caplog):
    make(replicas)
    for node in range(3):
        replicas.nodes.replace(node, "container", lambda environ, start: plain(status)(environ, start))
    identity = replace(KEYED, refusals=PeerRefusals())
    assert audited(replicas, identity=identity)["without_checksums"] == 1
    assert identity.refusals.count == 3 and f"with {status}" in caplog.text


@pytest.mark.parametrize("change", [{"size": 2}, {"etag": "f"}, {"content_type": "a/b"}, {"deleted": 1}], ids=str)
def test_only_the_replicas_that_agree_on_a_row_get_checksums(replicas, change):
    make(replicas, [*ROWS[:4], ROWS[4]._replace(**change)], ROWS, ROWS)
    assert [gains_checksums(replicas, position) for position in range(3)] == [False, True, True]


def test_a_replica_with_another_setting_gets_none(replicas):
    for broker, value in zip(make(replicas), ("900", "100", "100"), strict=True):
        text = f'{{"{QUOTA}": ["{value}", "{time_of(1).internal}"]}}'
        broker.database.write(lambda each: each.execute("UPDATE container_info SET metadata = ?", (text,)))  # noqa: B023
    assert [gains_checksums(replicas, position) for position in range(2)] == [False, True]


def test_replicas_that_are_being_written_need_not_be_equal(replicas):
    tombstone = row("gone", deleted=1)
    make(replicas, [*ROWS, tombstone], [*ROWS[:3], row("new")], [row("o3", at=2, size=7), ROWS[4]])
    assert gains_checksums(replicas)


def test_empty_or_silent_peers_confirm_nothing(replicas):
    make(replicas, ROWS, [], ROWS)
    replicas.nodes.stop(replicas.order()[0][2].id)
    assert not gains_checksums(replicas)
    replicas.nodes.start(replicas.order()[0][2].id)
    assert gains_checksums(replicas)


def test_a_file_that_fails_its_audit_gets_none_in_that_pass(replicas):
    broker = make(replicas, ROWS, ROWS, ROWS)[0]
    broker.database.write(lambda each: each.execute("UPDATE policy_stat SET object_count = 9"))
    assert not gains_checksums(replicas)
