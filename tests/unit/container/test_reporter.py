"""Changed counts reach the account exactly once, without the updater."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from objstore.backend.peers.unresponsive import UnresponsiveServers
from objstore.container.account_update import AccountUpdates
from objstore.container.app import make_app
from objstore.container.reporter import CountReporter, pause_s
from objstore.container.settings import ContainerServerSettings
from objstore.core.limits import Limits
from objstore.core.names import BackendPath
from objstore.core.wire.update_targets import UpdateTarget
from objstore.runtime import green
from objstore.runtime.config.cluster import Cluster
from tests.support.backends import POLICIES, SECRETS
from tests.support.clock import SimClock
from tests.support.databases import LOGGER, make_container
from tests.support.identities import OPEN
from tests.support.wsgi import call

PATH = "/sdb1/7/AUTH_a/c"
NODES = [UpdateTarget("h", port, "sda", "44") for port in (1, 2, 3)]


class Accounts:
    def __init__(self, *failing):
        self.failing = failing
        self.told = []

    def __call__(self, node, target, headers, timeout_s):
        self.told.append((node.port, target, dict(headers)["X-Object-Count"]))
        return 503 if node.port in self.failing else 201


def make(tmp_path, accounts, interval="0.01", is_strong=False, **options):
    (tmp_path / "sdb1").mkdir(exist_ok=True)
    pairs = {"devices": str(tmp_path), "mount_check": "no", "fallocate_reserve": "0", "report_interval": interval}
    settings, problems = ContainerServerSettings.from_pairs(pairs)
    assert not problems
    app = make_app(
        settings,
        Cluster(tmp_path, SECRETS, POLICIES, Limits(), is_strong),
        SimClock(),
        send=accounts,
        account_nodes=lambda account: NODES,
        **options,
    )
    assert call(app, "PUT", PATH, {"x-timestamp": "1700000001.00000"}).status == 201
    return app


def put_row(app, name, at, path=PATH):
    row = {"x-timestamp": f"17000000{at:02d}.00000", "x-size": "1", "x-content-type": "a/b", "x-etag": "e"}
    assert call(app, "PUT", f"{path}/{name}", row).status == 201


def until(condition):
    for _ in range(500):
        if condition():
            return
        green.sleep(0.01)
    pytest.fail("it did not happen within 5 s")


def test_counts_are_told_to_all_replicas_once(tmp_path):
    accounts = Accounts()
    app = make(tmp_path, accounts)
    for number in range(5):
        put_row(app, f"o{number}", 10 + number)
    # On a slow machine an interval may end between two rows: then there is more than one round.
    until(lambda: len([told for told in accounts.told if told[2] == "5"]) == 3)
    assert accounts.told[-3:] == [(port, "/sda/44/AUTH_a/c", "5") for port in (1, 2, 3)]


def test_container_on_a_handoff_is_not_reported(tmp_path):
    """A handoff may be outdated, and the account keeps the last report that it receives."""
    accounts, asked = Accounts(), []

    def is_handoff(device, partition):
        asked.append((device, partition))
        return len(asked) == 1

    app = make(tmp_path, accounts, is_handoff=is_handoff)
    put_row(app, "o1", 10)
    until(lambda: asked)
    assert asked == [("sdb1", 7)] and not accounts.told
    put_row(app, "o2", 11)
    until(lambda: len(accounts.told) == 3)


def test_an_unchanged_container_is_not_reported(tmp_path):
    accounts = Accounts()
    updates = AccountUpdates(accounts, timeout_s=1, unresponsive=UnresponsiveServers.of(OPEN), logger=LOGGER)
    reports = CountReporter(updates, lambda account: NODES, interval_s=1, logger=LOGGER)
    broker, path = make_container(tmp_path), BackendPath("sda1", "7", "AUTH_v", "c")
    assert reports.report(path, broker)
    assert len(accounts.told) == 3
    assert reports.report(path, broker)
    assert len(accounts.told) == 3


def test_report_that_most_refuse_is_made_again(tmp_path):
    accounts = Accounts(1, 2)
    app = make(tmp_path, accounts)
    put_row(app, "a", 10)
    until(lambda: len(accounts.told) >= 3)
    accounts.failing = ()
    put_row(app, "a", 10)
    until(lambda: len(accounts.told) >= 6)
    assert {told[2] for told in accounts.told} == {"1"}


ACCOUNT = {"x-account-host": "h:1,h:2,h:3", "x-account-device": "sda,sda,sda", "x-account-partition": "44"}


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_a_container_that_one_account_server_missed_is_told_of_again(tmp_path, method):
    accounts = Accounts(2)
    app = make(tmp_path, accounts)
    headers = {"x-timestamp": "1700000050.00000", **ACCOUNT}
    assert call(app, method, PATH, headers).status == {"PUT": 202, "DELETE": 204}[method]
    accounts.failing = ()
    assert [told[0] for told in accounts.told] == [1, 2, 3]
    until(lambda: [told[0] for told in accounts.told] == [1, 2, 3] * 2)


def test_a_container_that_all_account_servers_took_is_told_of_once(tmp_path):
    accounts = Accounts()
    app = make(tmp_path, accounts)
    call(app, "PUT", PATH, {"x-timestamp": "1700000050.00000", **ACCOUNT})
    for _ in range(5):
        green.sleep(0.01)
    assert len(accounts.told) == 3


def test_interval_0_reports_nothing(tmp_path):
    accounts = Accounts()
    app = make(tmp_path, accounts, interval="0")
    put_row(app, "a", 10)
    green.sleep(0)
    assert accounts.told == []


@pytest.mark.parametrize(("is_strong", "counts"), [(False, {"1"}), (True, set())], ids=["available", "strong"])
def test_a_deleted_container_with_a_row_that_may_be_taken_back_is_not_reported(tmp_path, is_strong, counts):
    """Neither for the row, nor for a PUT that came before the deletion. Another container shows that it was due."""
    accounts, other = Accounts(), "/sdb1/7/AUTH_a/other"
    app = make(tmp_path, accounts, is_strong=is_strong)
    assert call(app, "PUT", other, {"x-timestamp": "1700000001.00000"}).status == 201
    assert call(app, "DELETE", PATH, {"x-timestamp": "1700000005.00000"}).status == 204
    put_row(app, "late", 10)
    early = {"x-timestamp": "1700000002.00000", "x-backend-objstore-final": "yes", **ACCOUNT}
    assert call(app, "PUT", PATH, early).status == 202
    put_row(app, "o", 11, other)
    until(lambda: any(target.endswith("/other") for _, target, _ in accounts.told))
    assert {count for _, target, count in accounts.told if target.endswith("/c")} == counts


@pytest.mark.parametrize(("round_s", "expected_s"), [(0, 2), (0.05, 2), (0.5, 10), (60, 30)])
def test_long_rounds_of_reports_lengthen_the_pause_up_to_a_limit(round_s, expected_s):
    assert pause_s(2.0, round_s) == expected_s


@pytest.mark.parametrize(("is_busy", "expected_s"), [(True, [2, 10, 2, 30]), (False, [2, 2, 2, 2])])
def test_each_pause_follows_the_last_round_and_no_change_is_lost(tmp_path, monkeypatch, is_busy, expected_s):
    clock, tasks, pauses, rounds_s = SimClock(), [], [0], [0.5, 0.0, 60.0, 0.0]

    def sleep(seconds):
        pauses[-1] += seconds
        if is_busy:
            reports.note(path, broker)

    scheduler = SimpleNamespace(spawn=tasks.append, sleep=sleep, monotonic=clock.monotonic)
    monkeypatch.setattr("objstore.container.reporter.green", scheduler)
    broker, path = make_container(tmp_path), BackendPath("sda1", "7", "AUTH_v", "c")

    def report(*_):
        clock.advance(rounds_s.pop(0))
        if rounds_s:
            pauses.append(0)
            reports.note(path, broker)
        return [503]

    reports = CountReporter(SimpleNamespace(report=report), lambda account: NODES, interval_s=2, logger=LOGGER)
    reports.note(path, broker)
    tasks.pop()()
    assert (pauses, rounds_s, tasks) == (expected_s, [], [])


@pytest.mark.parametrize(
    ("share", "is_written", "rests"), [(0.25, True, [0.15] * 3), (1.0, True, []), (0.25, False, [])]
)
def test_merges_are_spread_while_clients_write_to_a_busy_machine(tmp_path, monkeypatch, share, is_written, rests):
    clock, tasks, slept = SimClock(), [], []
    scheduler = SimpleNamespace(spawn=tasks.append, sleep=slept.append, monotonic=clock.monotonic)
    monkeypatch.setattr("objstore.container.reporter.green", scheduler)
    monkeypatch.setattr("objstore.container.reporter.MachineLoad.working_share", lambda self: share)
    path, info = BackendPath("sda1", "7", "AUTH_v", "c"), make_container(tmp_path).info()
    reports = CountReporter(None, None, interval_s=2, logger=LOGGER)

    def note(name):
        reports.note(path, Mock(**{"database.location.directory": name, "database.loss.return_value": 0}))

    def merge(broker):
        clock.advance(0.05)
        if is_written:
            note("later")
        if broker.database.location.directory == "c":
            reports.close()
        return info

    monkeypatch.setattr("objstore.container.reporter.summarized_stat", merge)
    for name in "abc":
        note(name)
    tasks.pop()()
    assert [each for each in slept if each < 1] == pytest.approx(rests)
