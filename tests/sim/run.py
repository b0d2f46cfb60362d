"""One run. The seed generates a cluster, clients and faults; then the faults end, the daemons run, and the invariants
are checked.
"""

import logging
import shutil
import tempfile
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import eventlet

from objstore.admin.check.findings import FindingKind, FindingSeverity
from objstore.core.policy import ErasureScheme
from objstore.replication import backfill
from tests.sim import blackout, buckets, classes, growing, lost_write, moving, power, rsync, shards
from tests.sim.bucket_changes import MOVES, SPLITS
from tests.sim.checks import Checks
from tests.sim.clients import ACCOUNT, Clients
from tests.sim.conversation import Conversation, Script, churn, race, script, swaps
from tests.sim.directed import RACES, DirectedRace
from tests.sim.disk import SimFs
from tests.sim.events import EventScenario
from tests.sim.faults import Faults
from tests.sim.fragment_scenarios import SCENARIOS, FragmentScenario
from tests.sim.fragments import fragment_problems
from tests.sim.history import Fate, History
from tests.sim.host import HOST, Ended, Process, Stuck, where_everybody_waits
from tests.sim.judge import violations
from tests.sim.lifecycle import LifecycleScenario
from tests.sim.locks import LockingClients
from tests.sim.losses import Losses
from tests.sim.new_cluster import CONSISTENCY
from tests.sim.nodes import DAEMONS, RECONCILER, REPLICATORS, SERVER_SETTINGS
from tests.sim.policy_split import PolicySplit
from tests.sim.reads import converse
from tests.sim.reaped import Reaped
from tests.sim.sites import SitesScenario
from tests.sim.snapshots import SnapshotClients
from tests.sim.troubles import Troubles
from tests.sim.versions import VersioningClients, features_of
from tests.sim.world import World
from tests.support.durability import Shadow
from tests.support.memory_files import MEMORY, has_attributes
from tests.support.store_check import check_simulated, problems_in

ROUNDS_AT_LEAST, ROUNDS_AT_MOST = 2, 7
JUDGED = {
    "reads": script, "churn": churn, "race": race, "moves": moving.script, "growth": growing.script,
    "buckets": buckets.script, "classes": buckets.script, "shards": shards.script, "power": power.script,
    "swaps": swaps,
}  # fmt: skip
"""The mixes that check the responses to clients, and the script that the clients follow in each."""
MIXES = (
    "plain", "deep", "accounts", "rsync", "policies", "lifecycle", "locks", "events", "lost-write", "versions",
    "snapshots", "blackout", "sites", *JUDGED, *SCENARIOS, *RACES,
)  # fmt: skip
ERASURE_MIXES = (
    "plain",
    "accounts",
    "locks",
    "versions",
    "snapshots",
    "sites",
    *(mix for mix in JUDGED if mix != "growth"),
    *SCENARIOS,
    *RACES,
)
"""The mixes that can run on an erasure-coded policy. The others aim at mechanisms of replication."""
AVAILABLE_MIXES = ("plain", "deep", "accounts", "rsync", "policies", "lifecycle", "versions")
"""The mixes that can run with `consistency = available`. The others check promises of strong consistency."""
_SCENARIOS_WITH_HISTORY = {"buckets": buckets.BucketMoves, "classes": classes.ClassChanges, "shards": shards.Sharding}
_CHANGES = {moving.script: moving.Change, growing.script: growing.Growth, power.script: power.PowerGrowth}
"""The change of the rings that accompanies a script."""
_DIRECTED = ("lost-write", "blackout", *SCENARIOS, *RACES)
"""The mixes that end in a damaged state on purpose."""
_HEALED = ("plain", "deep", "accounts", "rsync", "buckets", "shards")
"""The mixes that run the daemons until the cluster has healed."""
_CHECK_ROUNDS = 4
_PAUSE_S = 61.0
"""Longer than a proxy's error limiting of a failed node, and than the interval between ring reloads."""
_FAULTS_BEGIN_S = 40.0
"""The latest start of the faults among clients that wait for moves and splits, and therefore run for longer."""
_OVERLOAD = 10.0
"""As in the cluster's own plans, no node gets two replicas of a partition. Otherwise one node would be a majority."""


@dataclass
class Outcome:
    seed: int
    problems: list[str] = field(default_factory=list)
    trace: list[str] = field(default_factory=list)
    kinds: list[str] = field(default_factory=list)
    """The kind of each violation."""
    unanswered: list[str] = field(default_factory=list)
    """The path of each request whose outcome is unknown."""
    rounds: int = 0
    writes: int = 0


class _Watchful(logging.Handler):
    """Adds log lines to the trace. A logged traceback counts as a bug, unless a failing drive caused it."""

    def __init__(self, outcome: Outcome) -> None:
        super().__init__(logging.INFO)
        self._outcome = outcome

    def emit(self, record: logging.LogRecord) -> None:
        HOST.trace(f"log {record.levelname} {record.getMessage()}")
        error = record.exc_info[1] if record.exc_info else None
        if error is not None and not isinstance(error, (Ended, OSError)):
            text = logging.Formatter().formatException(record.exc_info)
            HOST.trace(text)
            self._outcome.problems.append(f"unexpected: {record.getMessage()}: {text}")


def run_seed(
    seed: int,
    memory: Path,
    *,
    keeps: bool = False,
    mix: str = "plain",
    store: str = "packed",
    clients: int = 3,
    requests: int = 14,
    faults: int = 9,
    troubles: Sequence[str] = (),
    scheme: ErasureScheme | None = None,
    consistency: str = "",
    features: Sequence[str] | None = None,
    replica_count: int = 3,
) -> Outcome:
    """Runs one seed.

    memory: The directory for the nodes' files, preferably on a memory file system.
    keeps: Keep those files for inspection.
    mix: One of MIXES.
    store: A key of STORES.
    troubles: The faults of the mix `reads`, which ignores `clients`, `requests` and `faults`.
    scheme: The erasure coding of the objects, in one of ERASURE_MIXES.
    consistency: That of a new cluster by default. The mix `policies` has `available`, because only then can both sides
    of a partition create a container.
    features: Those of the mix `versions`. By default the seed determines them.
    replica_count: That of every replicated ring.
    """
    outcome = begin(seed, memory)
    root = Path(tempfile.mkdtemp(dir=memory, prefix=f"sim-{seed}-"))
    place = str(root)
    HOST.trace = lambda text: outcome.trace.append(f"{HOST.now_s:.5f} {text.replace(place, '')}")
    worlds: list[World] = []
    consistency = consistency or ("available" if mix == "policies" else CONSISTENCY)
    settings = {"store": store, "scheme": scheme, "consistency": consistency}
    settings["replica_count"] = replica_count

    def world_with(*arguments: Any, **options: Any) -> World:
        worlds.append(World(root, *arguments, **settings, **options))
        return worlds[-1]

    try:
        if mix in _SCENARIOS_WITH_HISTORY:
            _run_scenario(world_with(1 if mix == "shards" else 2, skews_s=(0.0,)), outcome, troubles, mix)
        elif mix in JUDGED:
            _converse(world_with(skews_s=(0.0,)), outcome, troubles, JUDGED[mix])
        elif mix == "locks":
            _lock(world_with(skews_s=(0.0,)), outcome, troubles)
        elif mix == "versions":
            features = features_of(seed) if features is None else features
            if consistency == "available":
                features = [each for each in features if each != MOVES]
            kind = partial(VersioningClients, features=features, has_faults=bool(troubles))
            begins_s = _FAULTS_BEGIN_S if MOVES in features or SPLITS in features else 0.0
            _write_versions(world_with(1 + (MOVES in features), skews_s=(0.0,)), outcome, troubles, kind, begins_s)
        elif mix == "snapshots":
            _write_versions(world_with(skews_s=(0.0,)), outcome, troubles, SnapshotClients)
        elif mix == "events":
            scenario = EventScenario(world_with(skews_s=(0.0,)))
            outcome.problems += scenario.play(clients, requests, faults)
            outcome.writes = scenario.acknowledged_count
        elif mix == "lost-write":
            start_strong(world := world_with(skews_s=(0.0,)), has_moves=False)
            outcome.problems += lost_write.play(world)
        elif mix == "blackout":
            start_strong(world := world_with(skews_s=(0.0,)), has_moves=False)
            outcome.problems += blackout.play(world)
        elif mix in SCENARIOS:
            start_strong(world := world_with(skews_s=(0.0,)), has_moves=False)
            outcome.problems += SCENARIOS[mix](FragmentScenario(world))
        elif mix in RACES:
            start_strong(world := world_with(skews_s=(0.0,)), has_moves=False)
            outcome.problems += RACES[mix](DirectedRace(world))
        elif mix == "sites":
            _report_rarely()
            start = partial(start_strong, has_moves=False)
            outcome.problems += SitesScenario(world_with, start, seed).run()
        elif mix == "lifecycle":
            outcome.problems += LifecycleScenario(world_with()).run()
        else:
            _play(world_with(2 if mix == "policies" else 1), outcome, mix, clients, requests, faults)
        if not outcome.problems and mix not in _DIRECTED:
            outcome.problems += [each for world in worlds for each in _check(world, outcome, mix)]
            outcome.kinds += ["a finding of objstore check"] * len(outcome.problems)
        if store == "memory":
            outcome.problems += [f"an object file exists: {path}" for path in root.glob("*/devices/*/objects*/*/*")]
    except Stuck as error:
        outcome.problems.append(
            f"stuck: {error}\n{''.join(traceback.format_exception(error))}\n{where_everybody_waits()}"
        )
    finally:
        if not keeps:
            shutil.rmtree(root, ignore_errors=True)
    return outcome


def begin(seed: int, memory: Path) -> Outcome:
    """Resets the host, and returns the outcome that collects the logged tracebacks."""
    HOST.begin(seed)
    outcome = Outcome(seed)
    SimFs.shadow = Shadow(holds=not is_memory(memory))
    logging.getLogger("objstore").addHandler(_Watchful(outcome))
    logging.getLogger("objstore").setLevel(logging.INFO)
    logging.getLogger("objstore").propagate = False
    return outcome


def _play(world: World, outcome: Outcome, mix: str, client_count: int, requests: int, fault_count: int) -> None:
    history = History()
    if world.consistency == "strong":
        start_strong(world, has_moves=True)
    else:
        world.start()
    clients = Clients(world, history)
    clients.prepare()
    faults = Faults(world, clients.put, history)
    reaped, split = Reaped(world, clients), PolicySplit(world, clients)
    if mix == "deep":
        losses = Losses(world, clients, faults)
        faults.kinds |= losses.kinds
        faults.weights |= losses.weights
    if mix == "rsync":
        rsync.install(world)
        faults.kinds |= {"rsync killed": faults.kill_rsync, "home into the dark": faults.bring_home_and_black_out}
        faults.weights |= {"rsync killed": 3, "home into the dark": 2}
    if mix == "policies":
        faults.kinds["policy split"] = split.disagree
        faults.weights["policy split"] = 6
    if mix == "accounts":
        faults.kinds["account deleted"] = reaped.make_and_delete
        faults.weights["account deleted"] = 8
    running = [eventlet.spawn(clients.run, requests) for _ in range(client_count)]
    running.append(eventlet.spawn(faults.run, fault_count, 3.0))
    for each in running:
        each.wait()
    if mix == "deep":
        losses.finish()
    HOST.trace("heal")
    world.heal()
    eventlet.sleep(_PAUSE_S)
    checks = Checks(world, history, clients)
    problems: list[str] = []
    while outcome.rounds < ROUNDS_AT_MOST:
        _round(world, outcome.rounds)
        outcome.rounds += 1
        eventlet.sleep(_PAUSE_S)
        if outcome.rounds >= ROUNDS_AT_LEAST:
            problems = [*checks.all(), *reaped.problems(), *split.problems()]
            if not problems:
                break
    outcome.writes = len(history.writes)
    outcome.unanswered = [each.path for each in history.writes if each.fate is Fate.UNKNOWN]
    outcome.problems += history.problems + problems
    for write in history.writes:
        HOST.trace(f"history {write}")


def _report_rarely() -> None:
    SERVER_SETTINGS["container"]["report_interval"] = "30"  # No check reads the account's totals.


def start_strong(world: World, *, has_moves: bool) -> None:
    """Starts a world in which one node is never a majority, and every drive has a sync state."""
    if not has_moves:
        backfill.RING_KNOWN_S = 0.0  # The rings do not change, so backfill need not wait for them to propagate.
    for builder in world.builders.values():
        builder.set_overload(_OVERLOAD)
    world.start()
    for node in world.nodes:
        for name in REPLICATORS:
            node.run_pass(name)  # The first pass records the sync state of the node's drives.


def _lock(world: World, outcome: Outcome, names: Sequence[str]) -> None:
    _report_rarely()
    start_strong(world, has_moves="moved" in names)
    clients, troubles = LockingClients(world, outcome.seed), Troubles(world, outcome.seed)
    clients.prepare()
    troubles.begin(names)
    clients.run()
    troubles.end()
    eventlet.sleep(_PAUSE_S)
    world.heal()
    for outcome.rounds in range(1, ROUNDS_AT_LEAST + 1):
        _round(world, outcome.rounds)
        eventlet.sleep(_PAUSE_S)
    outcome.writes = len(clients.versions)
    outcome.problems += clients.problems()


def _write_versions(
    world: World,
    outcome: Outcome,
    names: Sequence[str],
    kind: Callable[[World, int], VersioningClients] = VersioningClients,
    faults_begin_s: float = 0.0,
) -> None:
    _report_rarely()
    start_strong(world, has_moves="moved" in names)
    clients, troubles = kind(world, outcome.seed), Troubles(world, outcome.seed)
    clients.prepare()
    if faults_begin_s and "left-behind" not in names:
        eventlet.spawn_after(HOST.random.uniform(0, faults_begin_s), troubles.begin, names)
    else:
        troubles.begin(names)
    clients.run()
    troubles.end()
    problems = clients.problems()
    for exchange in clients.exchanges:
        HOST.trace(f"told {exchange}")
    outcome.problems += problems
    outcome.kinds += [each.partition(":")[0] for each in problems]
    outcome.unanswered = [each.path for each in clients.exchanges if not each.status]


def _run_scenario(world: World, outcome: Outcome, names: Sequence[str], mix: str) -> None:
    start_strong(world, has_moves="moved" in names)
    operations, problems, outcome.kinds = _SCENARIOS_WITH_HISTORY[mix](world, outcome.seed, names).run()
    for operation in operations:
        HOST.trace(f"told {operation}")
    outcome.problems += problems
    outcome.unanswered = [each.path for each in operations if not each.is_known]


def _converse(world: World, outcome: Outcome, names: Sequence[str], script: Script) -> None:
    _report_rarely()
    if script is growing.script:
        growing.begin_small(world, outcome.seed)
    start_strong(world, has_moves="moved" in names or script in _CHANGES)
    if script in _CHANGES:
        conversation = _converse_during_change(world, outcome, names, script)
    else:
        troubles = Troubles(world, outcome.seed)
        troubles.begin(names)
        conversation = converse(world, outcome.seed, script)
        if "interrupted" in names:
            troubles.interruption_rate = 1.0  # Only the daemons can settle these writes.
            conversation.write_again()
        troubles.end()
    if world.scheme is not None:
        problems = _heal_fragments(world, outcome, conversation)
        outcome.problems += problems
        outcome.kinds += ["fragments that have not healed"] * len(problems)
    operations = conversation.operations
    for operation in operations:
        HOST.trace(f"told {operation}")
    found = violations(operations)
    outcome.problems += map(str, found)
    outcome.kinds += [each.kind.value for each in found]
    outcome.unanswered = [each.path for each in operations if not each.is_known]


def _converse_during_change(world: World, outcome: Outcome, names: Sequence[str], script: Script) -> Conversation:
    change = eventlet.spawn(_CHANGES[script](world, outcome.seed, names).run)
    conversation = converse(world, outcome.seed, script)
    is_complete = change.wait()
    if not names:
        failed = moving.failed_requests(conversation.operations)
        outcome.problems += failed
        outcome.kinds += ["a request that failed"] * len(failed)
        if not is_complete:
            outcome.problems.append("the change has not completed")
            outcome.kinds.append("a change that has not completed")
    return conversation


def _heal_fragments(world: World, outcome: Outcome, conversation: Conversation) -> list[str]:
    """Ends the faults, runs the daemons, and returns what is still wrong. Its reads become part of the history.

    The daemons must heal the fragments before any read does.
    """
    eventlet.sleep(_PAUSE_S)
    HOST.trace("heal")
    world.heal()
    problems = ["no round has run"]
    while problems and outcome.rounds < ROUNDS_AT_MOST:
        eventlet.sleep(_PAUSE_S)
        _round(world, outcome.rounds, [name for name in DAEMONS if name.startswith("object") or name in REPLICATORS])
        outcome.rounds += 1
        problems = list(fragment_problems(world, {}))
    reads = conversation.read_again()
    problems += [f"a read failed after the faults: {each}" for each in reads.values() if each.status not in (200, 404)]
    clients = Clients(world, History())
    answers = {path: clients.ask(world.proxies[0], "GET", f"{ACCOUNT}/{path}", {}) for path in reads}
    bodies = {f"{ACCOUNT}/{path}": each.body for path, each in answers.items() if each and each.status == 200}
    return problems or list(fragment_problems(world, bodies))


def _check(world: World, outcome: Outcome, mix: str) -> list[str]:
    """Returns what `objstore check` finds although the daemons have had their time.

    Only damage counts in a mix that does not wait for its repairs. A write that was in doubt may have left a row
    whose only replica a fault has destroyed (doc/known-limits.md).
    """
    ignored = [kind for kind in FindingKind if mix not in _HEALED and kind.severity is not FindingSeverity.DAMAGED]
    doubted = {(FindingKind.LOST, *path.split("/")[-2:]) for path in outcome.unanswered}
    node = world.nodes[0]
    world.heal()  # This installs the rings again, and servers confirm no backfill while a ring is new.
    for number in range(_CHECK_ROUNDS):
        if number:
            eventlet.sleep(_PAUSE_S)
            _round(world, number - 1)
        report = Process("check", node).run(check_simulated, node.swift_dir)
        report["findings"] = [
            each for each in report["findings"] if (each["kind"], each["bucket"], each["key"]) not in doubted
        ]
        if not (found := problems_in(report, ignored)):
            break
    return [f"objstore check: {each}" for each in found]


def is_memory(directory: Path) -> bool:
    """Returns whether files in the directory have extended attributes and never reuse inode numbers."""
    return directory == MEMORY and has_attributes(directory)


def _round(world: World, number: int, names: Sequence[str] = DAEMONS) -> None:
    """Runs each daemon once on every node. Auditors read everything, so they run only in rounds 0, 3 and 6."""
    for name in (*names, RECONCILER) if world.policy_count > 1 else names:
        if name.endswith("auditor") and number % 3:
            continue
        for node in world.nodes:
            HOST.trace(f"{node.name} {name} {node.run_pass(name)}")
