"""The database of a container that is being moved to another policy."""

import json
from itertools import permutations
from pathlib import Path

import pytest

from objstore.core.bucket_move import MOVE_HEADER, BucketMove, MovePhase
from objstore.core.listing import Selection
from objstore.core.timestamp import ZERO
from objstore.core.wire.replication.replicate_database import DatabaseState
from objstore.storage.db import metadata
from objstore.storage.db.container import misplaced, sync_links
from objstore.storage.db.replication.inbound import merge_remote_state
from tests.support.databases import NOW, make_container, row

MOVING = BucketMove(MovePhase.MOVING, 0, 1, 2)


def items(move):
    return metadata.with_timestamp([(MOVE_HEADER, move.dump())], move.timestamp(ZERO))


def moving(tmp_path, move=MOVING):
    broker = make_container(tmp_path)
    broker.post(None, items(move), lambda _: None)
    return broker


def listed(broker):
    return [(each["name"], each["bytes"]) for each in json.loads(broker.listing(Selection(limit=9), None))]


def hears_from(broker, policy_index, stored):
    """Merges the state of a replica that was created earlier, so that its policy would win a conflict."""
    earlier = "0000000001.00000"
    remote = DatabaseState(
        max_row=-1, hash="", id="other", created_at=earlier, put_timestamp=NOW.internal, delete_timestamp="0",
        metadata=stored, status_changed_at=earlier, object_count=0, policy_index=policy_index,
    )  # fmt: skip
    broker.database.write(lambda connection: merge_remote_state(connection, "containers", remote, NOW.internal))


@pytest.mark.parametrize("order", list(permutations(range(3))))
def test_a_name_has_one_row_whichever_arrives_first_of_its_rows_and_the_record(tmp_path, order):
    broker = make_container(tmp_path)
    broker.add(row("stays", size=100))
    steps = (
        lambda: broker.add(row("o", at=1, size=1)),
        lambda: broker.add(row("o", at=2, size=20, policy=1)),
        lambda: hears_from(broker, 1, items(MOVING)),
    )
    for index in order:
        steps[index]()
        broker.info()
    state = broker.state()
    assert listed(broker) == [("o", 20), ("stays", 100)]
    assert (state.info.storage_policy_index, state.info.object_count, state.info.bytes_used) == (1, 2, 120)
    assert {index: each.bytes_used for index, each in state.policies.items()} == {0: 100, 1: 20}


def test_a_deletion_in_one_policy_removes_the_row_of_the_other(tmp_path):
    broker = moving(tmp_path)
    broker.add_many([row("o", at=2, deleted=1, policy=1), row("o", at=1)])
    assert listed(broker) == [] and broker.delete(NOW).is_empty


def test_a_replica_that_has_missed_the_move_does_not_win_the_conflict_of_policies(tmp_path):
    broker = moving(tmp_path)
    hears_from(broker, 0, {})
    assert broker.info().storage_policy_index == 1


def test_a_row_that_names_the_old_policy_after_the_move_is_misplaced(tmp_path):
    broker = moving(tmp_path, MOVING._replace(phase=MovePhase.DONE))
    broker.add_many([row("late"), row("converted", policy=1)])
    assert [each.name for each in broker.database.read(misplaced.misplaced).rows] == ["late"]


def test_the_drive_links_to_the_container_only_while_it_moves(tmp_path):
    broker = moving(tmp_path)
    location = broker.database.location
    for move, expected in ((MOVING, [location]), (MOVING.advanced().advanced(), [])):
        broker.post(None, items(move), lambda _: None)
        broker.update_sync_link()
        assert list(sync_links.linked(location.device_path, sync_links.MOVING_CONTAINERS)) == expected


def test_a_link_that_a_restore_has_turned_into_a_file_is_found_and_repaired(tmp_path):
    broker = moving(tmp_path)
    location = broker.database.location
    link = Path(sync_links.link_path(location, sync_links.MOVING_CONTAINERS))
    link.parent.mkdir(parents=True)
    link.write_bytes(b"a copy of the database")
    assert list(sync_links.linked(location.device_path, sync_links.MOVING_CONTAINERS)) == [location]
    broker.update_sync_link()
    assert link.is_symlink()
