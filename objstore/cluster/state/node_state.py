"""The messages of a distribution round, and the coordinator's resulting view of all nodes. This module does no I/O.

Every few seconds the coordinator sends its view to each node, so that any node can report on the whole cluster. The
node responds with the state of its members file and rings. Times are sent as ages in seconds, because the nodes' clocks
may differ.
"""

import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from objstore.cluster.state.change_steps import ChangeSteps, steps_of
from objstore.cluster.state.config_summary import ConfigSummary, summary_in
from objstore.cluster.state.members import HOST_MAX, NODES_MAX, MembersVersion
from objstore.cluster.state.ring_install import RingState, state_of
from objstore.cluster.strict_json import BadFields, Fields
from objstore.cluster.trust.cluster_key import OLDEST, KeyVersion

_DRIVE_NAME_MAX = 255


@dataclass(frozen=True, slots=True)
class LayoutReport:
    """A node's progress in raising a partition power.

    version: The ring version that all its processes have loaded, or 0 if that is unknown or no power is being raised.
    behind: The names of its available drives that have not finished the state of those rings.
    """

    version: int = 0
    behind: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class NodeState:
    """The state that a node reports about itself.

    holder: The id of the node that it considers the coordinator of its term.
    settled: The ring version at which it has converged (cluster/health/convergence.py).
    key: The version of its cluster key.
    stale_partitions: The number of partitions for which its drives are not in sync yet (cluster/health/backfill.py).
    unavailable: The names of its drives that cannot be used.
    damaged: The number of its damage markers and known losses.
    """

    members: MembersVersion
    holder: str
    rings: RingState
    settled: int = 0
    key: KeyVersion = OLDEST
    stale_partitions: int = 0
    unavailable: tuple[str, ...] = ()
    config: ConfigSummary = field(default_factory=ConfigSummary)
    layout: LayoutReport | None = None
    damaged: int = 0

    def to_json(self) -> dict[str, Any]:
        """Returns the state as JSON values."""
        return {
            "members": list(self.members),
            "holder": self.holder,
            "rings": self.rings.to_json(),
            "settled": self.settled,
            "key": list(self.key),
            "damaged": self.damaged,
            "stale_partitions": self.stale_partitions,
            "unavailable": list(self.unavailable),
            "config": self.config.to_json(),
            **({} if self.layout is None else {"layout": asdict(self.layout)}),
        }


@dataclass(frozen=True, slots=True)
class ObservedNode:
    """A node as the coordinator sees it.

    age_s: The time since its last response, or None if it has never responded.
    problem: Why the node is not up to date, or "" if it is.
    settled, stale_partitions, unavailable, config, damaged: The values from its last NodeState.
    is_silent: Whether it did not respond in the last round. Its other fields are then older than `problem`.
    layout: From its last NodeState. Only the coordinator uses it, so it is not sent on.
    """

    name: str
    ip: str
    age_s: float | None
    rings: RingState
    problem: str = ""
    settled: int = 0
    stale_partitions: int = 0
    unavailable: tuple[str, ...] = ()
    config: ConfigSummary = field(default_factory=ConfigSummary)
    is_silent: bool = False
    layout: LayoutReport | None = None
    damaged: int = 0

    def to_json(self) -> dict[str, Any]:
        """Returns the node as JSON values."""
        return {
            "name": self.name,
            "ip": self.ip,
            "age_ms": None if self.age_s is None else int(self.age_s * 1000),
            "rings": self.rings.to_json(),
            "problem": self.problem,
            "is_silent": self.is_silent,
            "damaged": self.damaged,
            "settled": self.settled,
            "stale_partitions": self.stale_partitions,
            "unavailable": list(self.unavailable),
            "config": self.config.to_json(),
        }


@dataclass(frozen=True, slots=True)
class ClusterView:
    """The coordinator's view of the cluster.

    holder: The coordinator's name.
    version, digests: The version and digests of the rings that every node should have.
    foreign: Messages about rings on the coordinator that its builders did not produce.
    age_s: The time since the coordinator sent this view.
    steps: What the next step of a change is waiting for, or "" if there is no next step.
    is_summary: Whether `nodes` is left empty, because the cluster is large.
    change: How far the change has come, if `steps` shows that one is in progress.
    """

    holder: str
    version: int
    digests: dict[str, str]
    nodes: tuple[ObservedNode, ...]
    foreign: tuple[str, ...] = ()
    age_s: float = 0.0
    steps: str = ""
    is_summary: bool = False
    change: ChangeSteps = ChangeSteps()

    def to_json(self) -> dict[str, Any]:
        """Returns the view as JSON values."""
        return {
            "holder": self.holder,
            "rings": RingState(self.version, self.digests).to_json(),
            "nodes": [node.to_json() for node in self.nodes],
            "notes": [{"text": text} for text in self.foreign],
            "age_ms": int(self.age_s * 1000),
            "steps": self.steps,
            "is_summary": self.is_summary,
            **({"change": self.change._asdict()} if self.change.step_count else {}),
        }


@dataclass(frozen=True, slots=True)
class PushPlan:
    """The files to push to a node. `problem` describes files on the node that must not be replaced."""

    members: bool
    rings: bool
    problem: str = ""


def plan_push(
    name: str, own: MembersVersion, rings: RingState, theirs: NodeState, *, is_forced: bool = False
) -> PushPlan:
    """Decides what to push to a node, given the coordinator's members version (`own`) and `rings`.

    A ring that was copied to the node by hand is kept, unless `is_forced` is true.
    """
    different = sorted(ring for ring, digest in rings.digests.items() if theirs.rings.digests.get(ring) != digest)
    foreign = [ring for ring in different if ring in theirs.rings.foreign]
    has_older_members = theirs.members < own
    if theirs.rings.version > rings.version:
        problem = (
            f"{name} has rings of version {theirs.rings.version}, newer than the coordinator's {rings.version}, "
            "possibly from another coordinator; to keep this coordinator's rings, run there: objstore node holder "
            "--cluster DIR --lost"
        )
        return PushPlan(has_older_members, False, problem)
    if foreign and not is_forced:
        problem = (
            f"{name}: {', '.join(foreign)} was copied there by hand and is kept; to replace it, run: objstore ring "
            "push DIR"
        )
        return PushPlan(has_older_members, False, problem)
    return PushPlan(has_older_members, bool(different) or theirs.rings.version < rings.version)


def node_state_of(fields: Fields) -> NodeState:
    """Raises BadFields."""
    match fields.plain().get("members"):
        case [int() as term, int() as version]:
            rings = state_of(fields.object("rings"))
            holder, settled, stale_partitions = (
                fields.text("holder", 16),
                fields.number("settled"),
                fields.number("stale_partitions"),
            )
            rest = _key_stamp(fields), stale_partitions, _drive_names(fields, "unavailable"), summary_in(fields)
            latest = _layout(fields), fields.number("damaged")
            return NodeState((term, version), holder, rings, settled, *rest, *latest)
    raise BadFields("state: members: expected a term and a version")


def cluster_view_of(fields: Fields) -> ClusterView:
    """Raises BadFields."""
    rings = state_of(fields.object("rings"))
    return ClusterView(
        holder=fields.text("holder", 64),
        version=rings.version,
        digests=dict(rings.digests),
        nodes=tuple(_node_fact(each) for each in fields.objects("nodes", NODES_MAX)),
        foreign=tuple(each.text("text", 4096) for each in fields.objects("notes", NODES_MAX)),
        age_s=fields.number("age_ms") / 1000,
        steps=fields.text("steps", 4096),
        is_summary=fields.truth("is_summary"),
        change=steps_of(fields.plain().get("change")),
    )


def parse_cluster_view(body: bytes) -> ClusterView:
    """Raises BadFields."""
    return cluster_view_of(Fields.parse(body, "facts"))


def encode_cluster_view(facts: ClusterView) -> bytes:
    return json.dumps(facts.to_json()).encode()


def with_added_age(facts: ClusterView, seconds: float) -> ClusterView:
    """Returns the same view with all ages increased by `seconds`."""
    nodes = (node if node.age_s is None else replace(node, age_s=node.age_s + seconds) for node in facts.nodes)
    return replace(facts, nodes=tuple(nodes), age_s=facts.age_s + seconds)


def differing_rings(facts: ClusterView) -> Iterable[tuple[str, str]]:
    """Yields (node, ring) for every ring that differs from the coordinator's."""
    return (
        (node.name, ring)
        for node in facts.nodes
        if node.age_s is not None
        for ring, digest in facts.digests.items()
        if node.rings.digests.get(ring) != digest
    )


def _node_fact(fields: Fields) -> ObservedNode:
    is_known = fields.plain().get("age_ms") is not None
    return ObservedNode(
        fields.text("name", 64),
        fields.text("ip", HOST_MAX),
        fields.number("age_ms") / 1000 if is_known else None,
        state_of(fields.object("rings")),
        fields.text("problem", 4096),
        fields.number("settled"),
        fields.number("stale_partitions"),
        _drive_names(fields, "unavailable"),
        summary_in(fields),
        fields.truth("is_silent"),
        damaged=fields.number("damaged"),
    )


def _layout(fields: Fields) -> LayoutReport | None:
    if "layout" not in fields:
        return None
    own = fields.object("layout")
    return LayoutReport(own.number("version"), _drive_names(own, "behind"))


def _drive_names(fields: Fields, key: str) -> tuple[str, ...]:
    names = fields.plain().get(key)
    if not isinstance(names, list) or not all(isinstance(name, str) and name.isprintable() for name in names):
        raise BadFields(f"{key}: expected a list of drive names")
    return tuple(name[:_DRIVE_NAME_MAX] for name in names)


def _key_stamp(fields: Fields) -> KeyVersion:
    match fields.plain().get("key"):
        case [int() as generation, int() as phase] if generation >= 0 and phase >= 0:
            return generation, phase
    raise BadFields("state: key: expected a generation and a phase")
