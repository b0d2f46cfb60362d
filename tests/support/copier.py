"""The container-copier over in-process storage servers, one step at a time, with a destination in memory."""

from dataclasses import replace
from itertools import count

from objstore.client.copying.stores import APPLIED, ChangeResult, Outcome, TargetFacts
from objstore.client.copying.version import VersionKind
from objstore.client.errors import ClientError
from objstore.core.bucket_replication.rules import ReplicationRule, ReplicationRules, replication_sysmeta
from objstore.core.bucket_replication.targets import OBJSTORE, ReplicationTarget
from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.environ import INFO
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.replication_targets import REPLICATION_TARGETS
from objstore.http.wsgi.unsent_deletions import BUCKET_REPLICATION
from objstore.jobs.copier.node import CopierNode
from objstore.jobs.copier.settings import ContainerCopierSettings
from objstore.proxy.bucket_replication.service import replication_of
from objstore.runtime.clock import SystemClock
from tests.support.lifecycle import LifecycleWorld

ACCOUNT = "AUTH_a"
_numbers = count()


class ShiftedClock(SystemClock):
    """A clock that the test advances. `lead_s` shifts only the date."""

    passed_s = lead_s = 0.0

    def now(self):
        return Timestamp.from_seconds(super().now().seconds + self.passed_s + self.lead_s)

    def monotonic(self):
        return super().monotonic() + self.passed_s


class MemoryTarget:
    """A Target that keeps ids.

    applied: Every change that it has accepted, as (key, kind).
    refused: The keys that it refuses.
    """

    def __init__(self):
        self.held, self.bodies, self.applied, self.refused = {}, {}, [], set()
        self.is_down, self.expirations = False, []

    def check(self):
        if self.is_down:
            raise ClientError("connection refused")
        return TargetFacts(is_versioned=True, keeps_ids=True)

    def apply(self, changes, source):
        return [self._apply(change, source) for change in changes]

    def _apply(self, change, source):
        assert change.key != "provokes a bug"
        if self.is_down or change.key in self.refused:
            return ChangeResult(Outcome.UNAVAILABLE if self.is_down else Outcome.REFUSED, "not now")
        self.applied.append((change.key, change.kind.value))
        if change.kind is VersionKind.REMOVAL or not (change.is_versioned or change.kind is VersionKind.OBJECT):
            self.held.pop((change.key, change.id), None)
            return APPLIED
        self.held[change.key, change.id] = change
        if change.size_bytes:
            with source.open(change) as pieces:
                self.bodies[change.key] = b"".join(pieces)
        return APPLIED

    def listing(self, prefix="", after=""):
        self.check()
        found = sorted((each.listed for each in self.held.values()), key=lambda each: (each.key, -each.ticks))
        return (each for each in found if each.key.startswith(prefix) and each.key > after)

    def close(self):
        pass

    @property
    def keys(self):
        return sorted({key for key, _ in self.held})


class CopierWorld(LifecycleWorld):
    """A new bucket `name`, a new target, and the means to run daemons for them."""

    def __init__(self, nodes, versioning=None, **target):
        super().__init__(nodes)
        self.name, self.target, self.clock = self.bucket(versioning=versioning), MemoryTarget(), ShiftedClock()
        self.client = InternalClient(self.pipeline.app, "copier")
        self.environ = self.client.services()
        own = replication_of(self.environ)
        self.replication = replace(own, state=replace(own.state, clock=self.clock))
        self.environ[BUCKET_REPLICATION] = lambda environ: self.replication
        self.client.services = lambda: self.environ
        for daemon in self.daemons:
            daemon.remover = replace(self.remover, client=self.client)
        self.defined = ReplicationTarget(f"t{next(_numbers)}", OBJSTORE, "http://a", accounts=(ACCOUNT,), **target)
        self.define(self.defined)
        state = self.replication.state
        flows, heartbeats = state.registry()
        for flow in flows:
            state.unregister(flow)
        for name, heartbeat in heartbeats.items():
            state.forget_node(name, heartbeat)
        self.daemon = self.new_daemon("n0")

    def define(self, target):
        """Stores the target, or removes it for None."""

        def change(targets):
            targets.clear()
            targets.update({target.name: target} if target else {})

        self.environ[REPLICATION_TARGETS].change(change)

    def new_daemon(self, name, **settings):
        settings = ContainerCopierSettings.from_pairs({key: str(value) for key, value in settings.items()})[0]
        daemon = CopierNode(name, settings, self.client, lambda *_: self.target, self, spawn=None)
        daemon.context.expirations = lambda *_: self.target.expirations
        return daemon

    def signature(self, flow):
        return None

    def nodes_with(self, flow):
        return ("n0",)

    def rule(self, rule_id="all", **fields):
        every = {"copies_markers": True, "copies_deletions": True}
        return ReplicationRule(rule_id, self.defined.name, "copies", **every | fields)

    def replicate(self, *rules):
        """Replaces the rules, as PutBucketReplication does."""
        former, _ = self.replication.read_bucket(ACCOUNT, self.name)
        self.rules = ReplicationRules(rules).replacing(former, SystemClock().now().seconds)
        self.replication.prepare(ACCOUNT, self.name, self.rules)
        sysmeta = self.environ[INFO].container(self.environ, ACCOUNT, self.name).sysmeta
        items = replication_sysmeta(self.rules, sysmeta)
        headers = {f"x-container-sysmeta-{name}": value for name, value in items.items()}
        assert self.proxy.post(f"/v1/{ACCOUNT}/{self.name}", headers).status == 204

    def write(self, *keys, **options):
        return [self.put(self.name, key, **options) for key in keys][-1]

    def delete(self, key, **query):
        assert self.s3("DELETE", self.name, key, query=query).status == 204

    def copy(self, *daemons, after_s=0.0):
        """Lets time pass, and then the daemons do what is due. Returns the changes that the target has accepted."""
        self.clock.passed_s += after_s
        for daemon in daemons or [self.daemon]:
            daemon.coordinate()
            for worker in daemon.workers.values():
                for _ in range(2):
                    worker.copier.wake()
                    while not worker.follow() and worker.copier.behind_s < float("inf"):
                        pass
                    while not worker.look_after():
                        pass
        applied, self.target.applied = self.target.applied, []
        return sorted(applied)

    def status(self):
        (found,) = self.replication.status(ACCOUNT, self.name)
        return found
