"""The containers of an account are reported together, and one by one if that fails."""

import contextlib

import pytest

from objstore.backend.daemon.pass_ import PassScope
from objstore.backend.peers.account_rows import AccountRows
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.container.batch_reports import BatchReports
from objstore.container.passes.update.daemon import ContainerUpdater
from objstore.container.report_state import is_in_doubt, needs_report
from objstore.container.reporter import CountReporter
from objstore.core.errors import BadRequest
from objstore.core.names import BackendPath
from objstore.core.wire import account_update
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from objstore.storage.db.container.broker import ContainerBroker
from tests.support.database_replicas import ACCOUNT, Replicas
from tests.support.databases import LOGGER, NOW, container_databases, row
from tests.support.passes import make_runner
from tests.support.storage_nodes import StorageNodes, eventually


class World:
    """Three changed containers on one drive, and the servers of their account."""

    def __init__(self, nodes, accounts, root):
        self.nodes, self.accounts = nodes, accounts
        accounts.make_all()
        secrets, databases, self.brokers = accounts.cluster.secrets, container_databases(), {}
        (root / "sda").mkdir(parents=True)
        for name in ("a", "b", "ü"):
            broker = ContainerBroker(databases.at(str(root / "sda"), "7", secrets.hash_path(ACCOUNT, name)))
            broker.create(ACCOUNT, name, NOW, NOW, 0)
            broker.add(row("o"))
            self.brokers[name] = broker
        rows = AccountRows(NodeClient("test", Timeouts(5.0, 20.0), pool=accounts.pool))
        self.batches = BatchReports(rows, lambda: accounts.ring, secrets)
        self.updater = ContainerUpdater(
            Devices(root, False), databases, secrets, lambda: accounts.ring, rows, SystemClock(), batches=self.batches
        )

    def requests(self):
        return len(self.nodes.asked("account", "ROWS")), len(self.nodes.asked("account", "PUT"))

    def is_reported(self):
        counts = [self.accounts.broker(position).info().object_count for position in range(3)]
        return counts == [3, 3, 3] and not any(needs_report(broker.info()) for broker in self.brokers.values())


@pytest.fixture
def world(tmp_path):
    with StorageNodes(tmp_path) as nodes, contextlib.closing(Replicas(nodes, "account")) as accounts:
        yield World(nodes, accounts, tmp_path / "drives of containers")


def test_the_updater_sends_one_request_to_each_replica(world):
    assert make_runner(world.updater).run_once().counts == {"asked": 3, "success": 3}
    assert make_runner(world.updater).run_once().counts == {"no_changes": 3}
    assert world.is_reported() and world.requests() == (3, 0)


def test_the_updater_leaves_a_container_to_its_server_for_as_long_as_that_reports(world):
    def counts_after(name, *, is_reported):
        for broker in world.brokers.values():
            broker.add(row(name))
            if is_reported:
                broker.acknowledge(broker.info())
                broker.add(row(f"after {name}"))
        report = make_runner(world.updater).run_once()
        assert ("container_updater_settled" in world.updater.finished(report)) != is_reported
        return report.counts

    for name, is_reported in (("a", False), ("b", False), ("c", True), ("d", True), ("e", False)):
        expected = {"left_to_server": 3} if is_reported else {"asked": 3, "success": 3}
        assert counts_after(name, is_reported=is_reported) == expected
    assert world.accounts.broker(0).info().object_count == 3 * 8


def test_the_updater_leaves_new_rows_to_their_server_for_one_pass(world):
    world.updater.server_report_s = 3600.0
    report = make_runner(world.updater).run_once()
    assert report.counts == {"left_to_server": 3} and "container_updater_settled" not in world.updater.finished(report)
    for broker in world.brokers.values():
        broker.add(row("o"))
    assert make_runner(world.updater).run_once().counts == {"asked": 3, "success": 3}
    assert world.is_reported()


def test_a_pass_that_an_operator_requests_leaves_nothing_to_the_server(world):
    world.updater.server_report_s = 3600.0
    assert make_runner(world.updater).run_once(PassScope(is_once=True)).counts == {"asked": 3, "success": 3}


def test_the_server_sends_one_request_to_each_replica(world):
    reporter = CountReporter(None, None, interval_s=0.01, logger=LOGGER, batches=world.batches)
    for name, broker in world.brokers.items():
        reporter.note(BackendPath("sda", "7", ACCOUNT, name), broker)
    eventually(world.is_reported, "the account has the counts")
    assert world.requests() == (3, 0)


def test_single_reports_follow_a_batch_that_has_failed(world, monkeypatch):
    monkeypatch.setattr(account_update, "MANY", "UNKNOWN")
    assert make_runner(world.updater).run_once().counts == {"asked": 3, "success": 3}
    assert world.is_reported() and world.requests() == (0, 9)


def test_a_batch_that_one_replica_missed_leaves_its_containers_due(world):
    for broker in world.brokers.values():
        broker.reported(NOW.internal, "0", 0, 0)
    world.nodes.unplug(world.accounts.order()[0][0].id)
    assert not world.batches.send((broker, broker.info()) for broker in world.brokers.values())
    assert all(is_in_doubt(broker.info()) for broker in world.brokers.values())


@pytest.mark.parametrize("body", [b"", b"[]", b'{"c": 1}', b'{"c": {}}', b'{"c": {"x-put-timestamp": 1}}'])
def test_an_invalid_batch_is_refused(body):
    with pytest.raises(BadRequest):
        account_update.decode_many(body)
