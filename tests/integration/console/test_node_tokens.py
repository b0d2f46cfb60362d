"""The console's operations on the nodes of a multi-machine cluster."""

import pytest

from objstore.cluster.trust import join_token
from tests.integration.console.conftest import asking
from tests.support.agents import Agents


@pytest.mark.long
def test_a_machine_joins_by_the_command_that_the_console_tells(tmp_path):
    with Agents(tmp_path) as agents:
        first = agents.first()
        status, answer = asking(first.directory)("POST", "node-tokens")
        words = answer["command"].split()
        assert (answer["holder"], answer["token"]) == (words[2], words[4])
        assert status == 200 and words[:2] == ["objstore", "join"] and words[3] == "--token"
        agents.token = join_token.parse(words[4])
        assert agents.join("z2").directory.exists
        assert words[4] not in first.directory.log_file("changes", "-").read_text()


def test_where_all_nodes_are_in_one_directory_none_can_join(ask):
    status, answer = ask("POST", "node-tokens")
    assert status == 409 and "on one machine" in answer["error"]


def test_the_coordinator_its_key_and_further_steps_are_changed_and_noted(tmp_path):
    with Agents(tmp_path) as agents:
        first = agents.first()
        ask = asking(first.directory)
        status, answer = ask("POST", "holder", {"is_lost": False})
        assert status == 200 and "is already the ring coordinator" in answer["text"]
        status, answer = ask("POST", "cluster-keys")
        assert status == 200 and answer["text"]
        assert ask("POST", "steps", {"is_paused": True}) == (200, {})
        assert [node["name"] for node in ask("GET", "rings")[1]["nodes"]] == ["n1"]
        noted = first.directory.log_file("changes", "-").read_text()
        assert [did for did in ("node holder", "node rotate-key", "ring pause") if f'did="{did}"' not in noted] == []


@pytest.mark.parametrize(
    ("path", "body", "status", "text"),
    [
        ("nodes/n1", {"action": "burn"}, 400, "expected stop or start"),
        ("nodes/n1", {"action": "stop"}, 409, "not running"),
        ("steps", {}, 400, "is_paused"),
        ("holder", {"is_lost": False}, 409, "on one machine"),
    ],
)
def test_what_cannot_be_done_to_nodes_is_said(ask, path, body, status, text):
    found, answer = ask("POST", path, body)
    assert found == status and text in answer["error"]


@pytest.mark.long
@pytest.mark.parametrize(("minutes", "status"), [("60", 200), ("7", 400), ("0", 400), ("x", 400), ("-5", 400)])
def test_requests_are_told_by_as_many_minutes_as_divide_a_day(ask, minutes, status):
    assert ask("GET", f"requests/{minutes}")[0] == status
