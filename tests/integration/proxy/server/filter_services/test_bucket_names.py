"""With strong consistency, every proxy sees the same owner of a bucket."""

import pytest

from objstore.backend.peers import queue_rows
from objstore.http.wsgi.environ import TRANSACTION_ID
from objstore.proxy.server import info_cache
from objstore.proxy.server.filter_services import bucket_names
from objstore.proxy.server.filter_services.bucket_names import ClaimedNames
from objstore.runtime import green
from tests.support.clock import SimClock
from tests.support.storage_nodes import Away, StorageNodes


@pytest.mark.long
def test_a_bucket_that_is_made_and_changes_hands_is_so_at_once_on_the_other_machine(machines):
    here, there = (ClaimedNames(proxy.app._services, proxy.app.infos) for proxy in machines)
    for account in ("AUTH_a", "AUTH_b"):
        assert there.owner({}, "photos") is None
        assert here.claim({}, "photos", account) == account
        assert machines[0].put(f"/v1/{account}/photos").status == 201
        assert there.owner({}, "photos") == account
        assert machines[0].delete(f"/v1/{account}/photos").status == 204
        here.release("photos", account)


@pytest.fixture
def nodes(tmp_path):
    with StorageNodes(tmp_path) as nodes:
        yield nodes


@pytest.fixture
def names(nodes, monkeypatch):
    """The registry, with one container that already exists."""
    monkeypatch.setattr(bucket_names, "_place", lambda bucket: "names-0")
    app = nodes.proxy().app
    found = ClaimedNames(app._services, app.infos)
    assert found.claim({}, "first", "AUTH_a") == "AUTH_a"
    nodes.seen.clear()
    return found


def registry_drives(names):
    return [node.id for node in names._services.container_place(bucket_names.ACCOUNT, "names-0").members]


@pytest.mark.long
@pytest.mark.parametrize(
    ("bucket", "account", "owner"),
    [("first-2", "AUTH_b", "AUTH_b"), ("first", "AUTH_a", "AUTH_a"), ("first", "AUTH_b", "AUTH_a")],
    ids=["free", "own", "taken"],
)
def test_a_claim_takes_one_round(nodes, names, bucket, account, owner):
    assert names.claim({}, bucket, account) == owner
    assert [len(nodes.asked("container", method)) for method in ("CLAIM", "GET", "PUT")] == [3, 0, 0]
    assert [claim.account for claim in names._claims(bucket)] == [owner]


@pytest.mark.long
@pytest.mark.parametrize("condition", ["healthy", "a drive is away", "servers without CLAIM"])
def test_one_of_several_concurrent_claimants_gets_the_name(nodes, names, monkeypatch, condition):
    if condition == "a drive is away":
        nodes.unplug(registry_drives(names)[0])
    if condition == "servers without CLAIM":
        monkeypatch.setattr(queue_rows, "CLAIM", "UNKNOWN")
    accounts = [f"AUTH_{number}" for number in range(4)]
    tasks = [green.spawn(names.claim, {}, "photos", account) for account in accounts]
    winners = [account for account, task in zip(accounts, tasks, strict=True) if task.join() == account]
    assert len(winners) == 1
    assert [claim.account for claim in names._claims("photos")] == winners


@pytest.mark.parametrize("account", ["AUTH_a", "AUTH_b"])
def test_a_replica_that_missed_a_claim_does_not_change_the_owner(nodes, names, account):
    with Away(nodes, registry_drives(names)[0], "containers"):
        assert names.claim({}, "photos", "AUTH_a") == "AUTH_a"
    assert names.claim({}, "photos", account) == "AUTH_a"
    assert [claim.account for claim in names._claims("photos")] == ["AUTH_a"]


@pytest.mark.long
def test_only_the_request_that_creates_a_container_reuses_its_absence(nodes, monkeypatch):
    monkeypatch.setattr(info_cache, "ABSENT_S", 1000.0)
    proxy = nodes.proxy()
    account = proxy.new_container().split("/")[2]
    infos, creator = proxy.app.infos, {"REQUEST_METHOD": "PUT", TRANSACTION_ID: "tx1"}

    def is_fetched(environ, **options):
        nodes.seen.clear()
        assert not infos.container(environ, account, "new", **options).exists
        return bool(nodes.asked("container", "HEAD"))

    assert is_fetched(creator, fresh=True) and not is_fetched(creator)
    assert is_fetched({**creator, TRANSACTION_ID: "tx2"}) and is_fetched({})
    assert proxy.put(f"/v1/{account}/new").status == 201
    assert infos.container(creator, account, "new").exists


def test_the_creator_reuses_an_absence_that_took_long_to_fetch(nodes, monkeypatch):
    proxy = nodes.proxy()
    account = proxy.new_container().split("/")[2]
    infos, creator = proxy.app.infos, {"REQUEST_METHOD": "PUT", TRANSACTION_ID: "tx1"}
    clock, fetch, fetches = SimClock(), infos.container_now, []

    def slow_fetch(*arguments):
        fetches.append(arguments)
        clock.advance(5)
        return fetch(*arguments)

    monkeypatch.setattr(infos, "container_now", slow_fetch)
    monkeypatch.setattr(infos.services, "clock", clock)
    for is_fresh in (True, False):
        assert not infos.container(creator, account, "new", fresh=is_fresh).exists
    assert len(fetches) == 1
