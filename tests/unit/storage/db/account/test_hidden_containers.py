"""An account's totals for clients leave out the hidden containers of uploads, without reading all of them each time."""

import logging
import random
from pathlib import Path

import pytest

from objstore.core.listing import Selection
from objstore.core.names import VERSIONS_PREFIX
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import hidden_container
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.account import hidden_containers
from objstore.storage.db.account.broker import KIND, AccountBroker
from objstore.storage.db.database import Databases
from objstore.storage.db.maintenance.reclaim import reclaim
from objstore.storage.db.merge import ContainerRow
from objstore.storage.db.rows import merge_container_rows

NOW = Timestamp.from_seconds(1_700_000_000)


@pytest.fixture
def broker(tmp_path: Path):
    databases = Databases(KIND, logging.getLogger(__name__))
    broker = AccountBroker(databases.at(str(tmp_path), "1", "a" * 32))
    broker.create("a", NOW, NOW)
    yield broker
    databases.handles.close()


def live(name: str, object_count: int = 1, policy: int = 0, at: int = 1) -> ContainerRow:
    return ContainerRow(name, Timestamp(at).internal, "0", object_count, 0, 0, policy)


def deleted(name: str, at: int = 2) -> ContainerRow:
    return ContainerRow(name, "0", Timestamp(at).internal, 0, 0, 1, 0)


def merge(broker: AccountBroker, *rows: ContainerRow) -> None:
    broker.database.write(lambda connection: merge_container_rows(connection, rows))


def counts(broker: AccountBroker) -> tuple[int, int]:
    total = broker.state(for_clients=True).total
    return total.container_count, total.object_count


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(3))
def test_totals_follow_every_change(broker, monkeypatch, seed):
    monkeypatch.setattr(hidden_containers, "RANGE_ROWS", 3)
    choose, expected = random.Random(seed), {}
    for at in range(1, 120):
        name = choose.choice([hidden_container, hidden_container, str])(f"b{choose.randrange(20)}")
        row = deleted(name, at) if choose.random() < 0.3 else live(name, choose.randrange(9), choose.randrange(2), at)
        merge(broker, row)
        expected[name] = row
        if choose.random() < 0.5:
            visible = [row for row in expected.values() if not row.deleted and row.name.startswith("b")]
            assert counts(broker) == (len(visible), sum(row.object_count for row in visible))
            for index, usage in broker.state(for_clients=True).policies.items():
                assert usage.object_count == sum(r.object_count for r in visible if r.storage_policy_index == index)


def test_a_deletion_counts_even_if_its_tombstone_was_reclaimed_before_the_next_request(broker):
    merge(broker, live("b"), live(hidden_container("b"), 5))
    assert counts(broker) == (1, 1)
    merge(broker, deleted(hidden_container("b")))
    assert reclaim(broker.database, NOW, 60) == 1
    assert counts(broker) == (1, 1)


def test_a_replaced_database_is_counted_again(broker):
    merge(broker, live("b"), live(hidden_container("b"), 5))
    assert counts(broker) == (1, 1)
    Path(broker.database.current()).unlink()
    broker.create("a", NOW, NOW)
    merge(broker, live("b"), live(hidden_container("b"), 7))
    assert counts(broker) == (1, 1)


@pytest.mark.sampled
@pytest.mark.parametrize("changed", [None, "b0007", hidden_container("b0007")], ids=["nothing", "bucket", "hidden"])
def test_a_request_does_not_read_all_hidden_containers(broker, changed):
    merge(broker, *(live(hidden_container(f"b{number:04}")) for number in range(5000)))
    counts(broker)
    if changed is not None:
        merge(broker, live(changed, 2))
    steps = []

    def watch(connection: Connection) -> None:
        connection.set_progress_handler(lambda: bool(steps.append(1)), 100)

    broker.database.read(watch)
    assert counts(broker) == ((1, 2) if changed == "b0007" else (0, 0))
    assert len(steps) * 100 < 5000, "SQLite ran more instructions than there are hidden containers"


def test_a_listed_bucket_includes_the_bytes_of_its_parts_and_versions(broker):
    sizes = {"a": 1, "b": 2, hidden_container("b"): 30, VERSIONS_PREFIX + "b": 400, VERSIONS_PREFIX + "gone": 5000}
    merge(broker, *(live(name)._replace(bytes_used=size) for name, size in sizes.items()))
    _, page = broker.page(Selection(limit=10), for_clients=True)
    assert [(row[0], row[2]) for row in page] == [("a", 1), ("b", 432)]
