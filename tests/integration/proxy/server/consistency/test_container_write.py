"""A container PUT or DELETE is acknowledged only when every later account listing reflects it."""

import json

import pytest

from objstore.core.errors import InsufficientStorage
from objstore.runtime.disk.devices import Devices
from tests.support.storage_nodes import forget_settings

ACCOUNT = "/v1/AUTH_a"
CHANGES = [("PUT", "new", 201, ["c", "new"]), ("DELETE", "c", 204, [])]


@pytest.fixture
def primaries(machines):
    return [node.id for node in machines[0].app._services.account_place("AUTH_a").primaries]


def refuse_rows(nodes, numbers, sender=""):
    """These account servers take no rows of containers; or none of that sender."""

    def refuses(kind, number, environ):
        is_row = kind == "account" and environ["PATH_INFO"].count("/") == 4
        return is_row and number in numbers and environ.get("HTTP_USER_AGENT", "").startswith(sender)

    nodes.refuses = refuses


@pytest.mark.long
@pytest.mark.parametrize(("method", "name", "status", "names"), CHANGES)
def test_the_proxy_brings_a_row_that_most_servers_have_not_taken(
    strong_nodes, machines, primaries, method, name, status, names
):
    refuse_rows(strong_nodes, primaries[1:], "container-server")
    assert machines[0].request(method, f"{ACCOUNT}/{name}").status == status
    strong_nodes.unplug(primaries[0])
    assert [row["name"] for row in json.loads(machines[1].get(ACCOUNT).body)] == names


@pytest.mark.parametrize(("method", "name"), [change[:2] for change in CHANGES])
def test_what_most_servers_of_the_account_cannot_hear_of_is_503(strong_nodes, machines, primaries, method, name):
    refuse_rows(strong_nodes, primaries[1:])
    assert machines[0].request(method, f"{ACCOUNT}/{name}").status == 503


@pytest.mark.long
def test_a_delete_that_is_tried_again_after_that_is_listed_as_done(strong_nodes, machines, primaries):
    refuse_rows(strong_nodes, primaries[1:])
    assert machines[0].delete(f"{ACCOUNT}/c").status == 503
    refuse_rows(strong_nodes, primaries[1:], "container-server")
    assert [machines[0].delete(f"{ACCOUNT}/{name}").status for name in ("c", "never there")] == [404, 404]
    strong_nodes.unplug(primaries[0])
    assert json.loads(machines[1].get(ACCOUNT).body) == []


@pytest.mark.long
def test_a_container_is_deleted_and_listed_no_more_while_all_disks_are_full(machines, monkeypatch):
    def is_full(self, device, *_):
        raise InsufficientStorage(device, "it is full")

    monkeypatch.setattr(Devices, "check_reserve", is_full)
    assert machines[0].delete(f"{ACCOUNT}/c").status == 204
    assert json.loads(machines[1].get(ACCOUNT).body) == []


@pytest.mark.long
def test_nothing_more_is_sent_where_a_majority_has_the_row(strong_nodes, machines, primaries):
    refuse_rows(strong_nodes, primaries[:1])
    assert machines[0].put(f"{ACCOUNT}/new").status == 201
    rows = [environ for environ in strong_nodes.asked("account", "PUT") if environ["PATH_INFO"].endswith("/new")]
    assert {environ["HTTP_USER_AGENT"].split()[0] for environ in rows} == {"container-server"}


def test_a_container_that_was_made_is_not_404_because_servers_lack_its_account(strong_nodes, machines, primaries):
    proxy = machines[0]
    proxy.head(f"{ACCOUNT}/c")  # It goes by the account for a second.
    for number in primaries[1:]:
        accounts = strong_nodes.device_root(number) / f"sd{number}" / "accounts"
        accounts.rename(accounts.with_name("lost"))
        forget_settings(accounts.parent, "accounts")
    assert proxy.put(f"{ACCOUNT}/new").status == 201
    strong_nodes.unplug(primaries[0])
    assert "new" in [row["name"] for row in json.loads(machines[1].get(ACCOUNT).body)]
