"""Account and container databases that are missing, truncated, garbage or foreign, and containers that are deleted and
recreated while nodes are down. Rows, counts and totals are correct again after rounds of passes."""

import os
import shutil
from pathlib import Path

import pytest

from tests.support.healing import started

pytestmark = pytest.mark.cluster


@pytest.fixture(scope="module")
def scene(tmp_path_factory):
    with started(
        tmp_path_factory.mktemp("databases") / "c", ("proxy", "app:proxy-server", "recheck_container_existence", 1)
    ) as scene:
        yield scene


@pytest.fixture
def cluster(scene):
    return scene.site.cluster


def fill(scene, container, count=20):
    scene.ledger.container(container)
    for number in range(count):
        scene.ledger.put(container, f"o{number:02}", b"x" * number)


def databases(scene, kind, name="AUTH_admin"):
    """Paths of the copies of a container, or of the account, in the order of their homes."""
    (found,) = [each for each in scene.site.disks().databases(kind) if each.names[-1:] == (name,)]
    part = f"{kind}s/{found.partition}/{found.hash[-3:]}/{found.hash}/{found.hash}.db"
    return [Path(place.path, part) for place in found.homes]


def remove(file):
    shutil.rmtree(file.parent)


def cut(file):
    os.truncate(file, file.stat().st_size // 2)


def empty(file):
    os.truncate(file, 0)


def overwrite(file):
    size = file.stat().st_size
    with open(file, "r+b") as opened:
        opened.write(b"garbage " * (size // 16))


DAMAGES = [remove, cut, empty, overwrite]


@pytest.mark.long
def test_databases_of_an_account_are_lost_or_damaged_one_after_the_other(scene, cluster):
    """Servers hold it open: what they find is quarantined, and comes whole from another."""
    fill(scene, "of-account", 3)
    scene.heal()
    for position, damage in enumerate(DAMAGES):
        damage(databases(scene, "account")[position % 3])
        scene.ledger.put("of-account", damage.__name__, b"changes the totals")
        scene.heal()


@pytest.mark.long
@pytest.mark.parametrize("damage", DAMAGES, ids=lambda each: each.__name__)
def test_two_databases_of_a_container_are_lost_or_damaged_one_after_the_other(scene, damage):
    name = f"two-{damage.__name__}"
    fill(scene, name)
    scene.heal()
    for file in databases(scene, "container", name)[1:]:
        damage(file)
        scene.ledger.put(name, f"after-{file.parts[-6]}", b"after")
        scene.heal()


@pytest.mark.long
def test_the_database_of_another_container_lies_in_its_place(scene, cluster):
    """As after a careless restore: its rows go nowhere else."""
    fill(scene, "mine", 5)
    fill(scene, "theirs", 9)
    scene.heal()
    file, other = databases(scene, "container", "mine")[0], databases(scene, "container", "theirs")[0]
    node = next(node for node in cluster.nodes if f"/{node}/" in str(file))
    cluster.kill_node(node)
    shutil.copy(other, file)
    cluster.start_node(node)
    scene.round()
    # This needs an operator's decision. The test moves the file away, as an operator would after reading the log.
    if "path does not match its name" in scene.site.logs():
        remove(file)
    scene.heal()


@pytest.mark.long
def test_containers_are_deleted_and_made_anew_while_nodes_are_away(scene, cluster):
    for name in ("deleted", "remade"):
        fill(scene, name, 2)
        for each in ("o00", "o01"):
            scene.ledger.delete(name, each)
    scene.heal()
    first, second = scene.homes("remade")[:2]
    with cluster.killed(first):
        assert cluster.request("DELETE", "/deleted")[0] == 204
        assert cluster.request("DELETE", "/remade")[0] == 204
        del scene.ledger.expected["deleted"]
    with cluster.killed(second):
        scene.ledger.container("remade")
        scene.ledger.put("remade", "new", b"new")
        scene.ledger.container("never-deleted")
    scene.heal()
    assert cluster.request("GET", "/deleted")[0] == 404
