"""Splits and merges the shards of containers on StorageNodes, step by step or by the daemons.

world = ShardWorld(nodes, shard_size=10)
world.begin("AUTH_a/c", ["f", "m"])     records a split of the root, or of the shard that covers these bounds
world.step("AUTH_a/c")                  one step: PUBLISH, COPY, ACTIVATE, PUBLISH, and for shards RETIRE, PUBLISH
world.finish("AUTH_a/c")                all remaining steps
world.settle()                          the container-sharders of all nodes run until they find nothing to do
"""

from collections import Counter

from objstore.backend.daemon.pass_ import EVERYTHING, PassReport
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.backend.peers.shards import ShardPeers
from objstore.container.passes.shard.daemon import ContainerSharder
from objstore.container.passes.shard.discovery import RootDiscovery
from objstore.container.passes.shard.settings import ContainerSharderSettings
from objstore.container.passes.shard.shard_map import StepKind
from objstore.container.passes.shard.steps import ShardSteps
from objstore.core.wire.consistency.lease import LEASE_S
from objstore.core.wire.request import OF_A_DAEMON
from objstore.http.client.pool import ConnectionPool
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.shard_maps import SHARD_MAPS
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from tests.support.identities import KEYED
from tests.support.storage_nodes import eventually


class _ForgetfulPeers(ShardPeers):
    """Ends the leases of some proxies with each publication, so that no step has to wait for them."""

    proxies = ()

    def publish(self, root, generation, ranges):
        super().publish(root, generation, ranges)
        for proxy in self.proxies:
            with proxy.app.infos.changing(*root.split("/")):
                pass


class ShardWorld:
    """A container-sharder for each node. Roots are named as account/container.

    proxies: All ProxyClients that use the roots. If they are given, steps do not wait a second for their leases.
    reports: The recon entries of each node's last pass.
    """

    def __init__(self, nodes, shard_size=10, proxies=None, timeout_s=20, **settings):
        self.nodes, self.shard_size, self.reports = nodes, shard_size, {}
        self.ring = load(nodes.directory / "container.ring.gz")
        app = (proxies[0] if proxies else nodes.proxy()).app
        self.calls = NodeClient("sharder", Timeouts(timeout_s, timeout_s), ConnectionPool(KEYED), headers=OF_A_DAEMON)
        self.peers = _ForgetfulPeers(self.calls, lambda: self.ring, app.infos.services.cluster.secrets)
        vars(self.peers)["proxies"] = proxies or ()
        self.registers = InternalClient(app, "sharder under test").services()[SHARD_MAPS]
        self._lease_s = LEASE_S if proxies is None else 0.0
        self.restart(**settings)

    def close(self):
        self.calls.close()

    def restart(self, **settings):
        """Replaces the daemons with new ones, which remember nothing."""
        pairs = {name: str(value) for name, value in {"shard_size": self.shard_size, **settings}.items()}
        parsed, problems = ContainerSharderSettings.from_pairs(pairs)
        assert not problems
        self.steps = ShardSteps(self.peers, self.registers, SystemClock(), lambda: parsed.reclaim_age, self._lease_s)
        self.daemons = [self._daemon(number, parsed) for number in range(self.nodes.node_count)]

    def _daemon(self, number, settings):
        devices, port = Devices(self.nodes.device_root(number), False), self.nodes.port(number, "container")
        clock, addresses = SystemClock(), frozenset({"127.0.0.1"})
        discovery = RootDiscovery(devices, lambda: self.ring, addresses, port, settings.shard_size, clock)
        return ContainerSharder(settings, discovery, self.steps, clock)

    def map(self, root):
        return self.steps.load(root).map

    def begin(self, root, bounds):
        state = self.steps.load(root)
        self.steps.begin(state, [each for each in state.map.listed if each.covers(bounds[0])], bounds)

    def begin_merge(self, root, start, end):
        """Records the merge of the listed shards [start:end]."""
        state = self.steps.load(root)
        self.steps.begin(state, state.map.listed[start:end], [])

    def step(self, root):
        """Performs the next step and returns its StepKind, or None if there is none."""
        state = self.steps.load(root)
        step = next(state.map.steps(), None)

        def has_ended():
            nonlocal state
            state = self.steps.perform(state, step)
            return step.kind is not StepKind.COPY or step.change.destinations[-1].name in state.map.copied

        if step is not None:
            eventually(has_ended, "the copy has ended", 120)
        return step and step.kind

    def finish(self, root):
        while self.step(root):
            pass

    def split(self, root, bounds):
        self.begin(root, bounds)
        self.finish(root)

    def merge(self, root, start, end):
        self.begin_merge(root, start, end)
        self.finish(root)

    def run(self, without=()):
        """Runs one pass on all nodes except `without`, and returns the sum of the counters."""
        total = Counter()
        self.nodes.merge_pending_rows()
        for number, daemon in enumerate(self.daemons):
            if number not in without:
                counts = Counter()
                for job in list(daemon.jobs(EVERYTHING)):
                    counts.update(daemon.run(job))
                self.reports[number] = daemon.finished(PassReport(0.0, 0.0, 0, counts))
                total.update(counts)
        return total

    def settle(self, without=()):
        """Runs passes until one attempts nothing. The daemons see only the counts that have reached the roots."""
        total = Counter()

        def is_idle():
            total.update(counts := self.run(without))
            return not counts

        eventually(is_idle, "the sharders are idle", 120)
        return total
