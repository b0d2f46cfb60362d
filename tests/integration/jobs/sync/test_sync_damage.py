"""Container sync deletes nothing in the remote cluster because of a damaged row or a lost object."""

from contextlib import closing

import pytest

from objstore.core.entries import entry_name
from objstore.core.timestamp import Timestamp
from tests.support.damaged_nodes import damage_row, lose_object
from tests.support.storage_nodes import StorageNodes
from tests.support.sync_world import SyncWorld, write_realms


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    directory = tmp_path_factory.mktemp("sync")
    write_realms(directory)
    with StorageNodes(directory) as found:
        yield found


@pytest.fixture(params=["plain", "entries"])
def world(nodes, request):
    with closing(SyncWorld(nodes)) as made:
        if request.param == "entries":
            assert made.here.post(made.near, {"x-versions-enabled": "true"}).status == 204
        yield made


def put(world):
    """Stores the key `k`, and returns the path of its row."""
    version_id = world.here.put(f"{world.near}/k", body=b"kept").headers.get("x-object-version-id")
    return f"AUTH_a/{world.name}/" + (entry_name("k", Timestamp.parse(version_id)) if version_id else "k")


def test_an_object_whose_row_has_a_damaged_flag_is_sent_and_not_deleted(world):
    damage_row(world.nodes, put(world), "deleted = 1", count=1)
    world.passes(2)
    assert (world.there.get(f"{world.far}/k").body, world.way.asked().get("DELETE")) == (b"kept", None)


def test_the_remote_copy_of_a_lost_object_is_kept(world):
    assert world.there.put(f"{world.far}/k", body=b"last copy").status == 201
    path = put(world)
    lose_object(world.nodes, path)
    damage_row(world.nodes, path, "deleted = 1")
    assert world.passes(2)["failures"] > 0
    assert world.there.get(f"{world.far}/k").body == b"last copy"


def test_a_deletion_with_a_damaged_time_does_not_supersede_later_writes(world):
    path = put(world)
    version = f"version-id={Timestamp.parse(path[-16:]).inverted().normal}" if "\0" in path else ""
    assert world.here.delete(f"{world.near}/k", query=version).status == 204
    damage_row(world.nodes, path, "created_at = '3' || substr(created_at, 2)", count=1)
    assert world.there.put(f"{world.far}/k", body=b"later").status == 201
    world.passes(2)
    assert world.there.get(f"{world.far}/k").body == b"later"
