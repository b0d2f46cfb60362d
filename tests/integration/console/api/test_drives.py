"""Changes of drives by the console's API: nothing before its plan was seen, and the same as by `objstore drive`."""

import shutil

import pytest

from objstore.backend.consistency import sync_state
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.ring.formats.ring_file import load

NEW = {"action": "add", "node": "n1", "drive": "d2"}


def drives(directory):
    return {device.device for device in load(directory.etc / "object.ring.gz").devices if device is not None}


@pytest.mark.long
def test_a_plan_changes_nothing_and_is_carried_out_when_the_rings_are_the_same(ask, directory):
    status, plan = ask("POST", "drive-plans", NEW)
    assert (status, plan["refusals"], plan["command"]) == (
        200,
        [],
        f"objstore drive add --cluster {directory.root} n1 d2",
    )
    assert plan["moves"] > 0 and [drive["name"] for drive in plan["drives"]] == ["n1/d1", "n1/d2"]
    assert drives(directory) == {"d1"}
    assert ask("POST", "drive-changes", {**NEW, "version": plan["version"]}) == (200, {"version": 2})
    assert drives(directory) == {"d1", "d2"} and (directory.nodes / "n1" / "d2").is_dir()
    status, answer = ask("POST", "drive-changes", {**NEW, "drive": "d3", "version": plan["version"]})
    assert status == 409 and "plan again" in answer["error"]
    assert drives(directory) == {"d1", "d2"}
    assert 'author="cluster:admin" did="drive add n1 d2"' in directory.log_file("changes", "-").read_text()


def test_the_replica_count_is_raised_like_any_other_change(ask, directory):
    wanted = {"action": "replicas", "replicas": 2}
    assert "2 replicas need 2 drives" in ask("POST", "drive-plans", wanted)[1]["refusals"][0]
    ask("POST", "drive-changes", {**NEW, "version": 1})
    plan = ask("POST", "drive-plans", wanted)[1]
    assert (plan["refusals"], plan["command"]) == ([], f"objstore ring replicas --cluster {directory.root} 2")
    assert ask("POST", "drive-changes", {**wanted, "version": plan["version"]})[0] == 200
    assert RingCoordinator(directory.etc).following().replicas["object"] == 2


def test_the_partition_power_is_raised_like_any_other_change(ask, directory):
    wanted = {"action": "power", "power": 12}
    assert ask("POST", "drive-plans", {**wanted, "power": 25})[0] == 400
    plan = ask("POST", "drive-plans", wanted)[1]
    assert (plan["refusals"], plan["command"]) == ([], f"objstore ring power --cluster {directory.root} 12")
    assert ask("POST", "drive-changes", {**wanted, "version": plan["version"]})[0] == 200
    assert {ring.wanted_part_power for ring in RingCoordinator(directory.etc).growing_rings()} == {12}


def test_a_refusal_is_part_of_the_plan(ask):
    status, plan = ask("POST", "drive-plans", {"action": "remove", "node": "n1", "drive": "d1"})
    assert status == 200 and "drain it first" in plan["refusals"][0]


@pytest.mark.long
@pytest.mark.parametrize(
    ("changed", "status", "text"),
    [
        ({"action": "burn"}, 400, "expected add, drain, replace, remove"),
        ({"node": "n9"}, 409, "no node has that name"),
        ({"drive": "../d2"}, 409, "expected the full path"),
        ({"drive": 2}, 400, "drive"),
        ({"action": "replicas", "replicas": 0}, 400, "replicas"),
        ({"action": "replace", "by": 2}, 400, "by"),
        ({"action": "remove", "is_lost": "yes"}, 400, "is_lost"),
    ],
    ids=lambda value: str(value) if isinstance(value, dict) else None,
)
def test_what_is_no_change_is_refused(ask, changed, status, text):
    found, answer = ask("POST", "drive-plans", {**NEW, **changed})
    assert found == status and text in answer["error"]


@pytest.mark.parametrize("path", ["drive-plans", "drive-changes"])
def test_the_owner_of_an_account_moves_nothing(ask, path):
    assert ask("POST", path, {**NEW, "version": 1}, user="admin:admin")[0] == 403


@pytest.mark.long
@pytest.mark.parametrize("change", [{"drive": "d1"}, {"action": "replace", "drive": "d1", "by": "d1"}], ids=str)
@pytest.mark.parametrize("may_have_data", [False, True])
def test_a_drive_that_is_already_in_the_rings_keeps_its_sync_state(ask, directory, change, may_have_data):
    state = directory.nodes / "n1" / "d1" / sync_state.DIRECTORY
    shutil.rmtree(state, ignore_errors=True)
    state.mkdir()
    (state / "object").write_text("in sync")
    status, response = ask("POST", "drive-changes", {**NEW, **change, "may_have_data": may_have_data, "version": 1})
    assert {file.name: file.read_text() for file in state.iterdir()} == {"object": "in sync"}
    assert status == 409 and "n1/d1 is already in " in response["error"]
