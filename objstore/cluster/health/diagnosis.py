"""Reduces a list of health problems to their causes, and states the effect on requests. This module does no I/O.

One failed drive also leaves partitions short of replicas, fails the passes of daemons and delays container updates.
While there is such a failure, problems of those kinds count as its consequences.

Requests that fail are an outage, whatever the severity of the single problems.
"""

import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Literal

from objstore.backend.consistency.quorum import (
    fragment_read_quorum,
    fragment_write_quorum,
    quorum_size,
    required_replicas,
)
from objstore.cluster.health.availability import COORDINATOR
from objstore.cluster.health.rules import STATE_UNKNOWN, ClusterHealth, HealthProblem, MissingReplicas, overall_health
from objstore.cluster.state.config_summary import OTHER_ROOT_KEYS
from objstore.core.sizes import describe_size
from objstore.core.wire.protocol import UPGRADE_STEP

OUTAGE = "OUTAGE"
_WARNINGS = "objstore logs --cluster {directory} --level warning"
_DAEMON_LOG = "objstore logs --cluster {directory} --node {node} --process daemons"
_RENEWAL = (
    "Replace the certificate and its key, which the servers load within seconds, or see in the proxy's log why they "
    "do not. If no client sees this certificate, set monitor_certificate to no."
)
_TAKE_OVER = (
    "Start the node, or repair the network between the nodes. Only if it is gone for good, make this node the ring "
    "coordinator, before you remove the lost one: objstore node holder --cluster {directory} --lost"
)
_UPLOAD_MAX_BYTES = 5 << 30
"""Larger objects are uploaded in parts."""
STEPS = {
    "certificate": _RENEWAL,
    "certificate-rejected": _RENEWAL,
    "unreachable": "Start the node, or repair the network between the nodes.",
    "removed": "Add a node, or drives to the other nodes. The drives then leave the rings by themselves.",
    "unusable": "Check these drives on their nodes. To list them: objstore status --cluster {directory} --all",
    "copies": "Restore or replace the unavailable nodes and drives. To list them: "
    "objstore status --cluster {directory} --all",
    "fragments": "Keep all nodes running until the fragments are restored.",
    "lost-objects": "Reconnect any drive that was removed or replaced, or restore the objects from a backup. "
    "After an accepted loss, this clears by itself.",
    "node": "objstore node start --cluster {directory} {node}",
    "process": f"See why the process exits: {_WARNINGS}",
    "disk": "Check dmesg, the cable and the permissions. If the drive has failed, mount a new one in its place.",
    "empty": "Check that the correct drive is mounted. Replication will fill it.",
    "votes": "Keep all nodes running until the backfill has finished.",
    "near-full": "Add a drive: objstore drive add --cluster {directory} {node} NEW_DRIVE",
    "full": "Free space on its file system, or add a drive: objstore drive add --cluster {directory} {node} NEW_DRIVE",
    "damaged": "Replication restores what has another copy. To repair the rest, and to name what is lost: "
    "objstore check --cluster {directory} --repair",
    "unmoved": "Keep MinIO's files, and remove the cause that the list names, such as a lack of space. Then restart "
    "objstore server, with OBJSTORE_IMPORT_MINIO=continue after a copy. See doc/operations/import.md.",
    "unconverted": "Remove the cause, and convert these keys: objstore upgrade --cluster {directory}",
    "quarantined": "Once no damage is reported, move the drive's quarantined directory elsewhere to clear this.",
    "unverified": "The verification catches up by itself, unless a limit of yours or a read error prevents it. "
    f"Look for data that was not verified: {_DAEMON_LOG}",
    "async-pending": "Check that all nodes are running and that their drives are not overloaded.",
    "events": "Check that the target is running and reachable: objstore events list --cluster {directory}",
    "sharding": "Start the nodes that are down. The sharding then continues.",
    "replicated-bucket": "Check that the target is reachable. `objstore replicate status BUCKET` lists the failures.",
    "pass-failed": f"The next complete pass ends this. See each failure: {_DAEMON_LOG} --level warning",
    "overdue": f"See what delays the pass: {_DAEMON_LOG}",
    "handoffs": "Wait for replication. If the number does not fall, check for an unresponsive node.",
    "replication": f"See why no pass finishes: {_DAEMON_LOG}",
    "reclaim": "Mount or replace the drive. Only if it is gone for good and has no replacement: "
    "objstore drive remove --cluster {directory} {node} {drive} --lost",
    "reclaim-node": "Start the node, or restore it from its drives. Only if it and its drives are gone for good: "
    "objstore node remove --cluster {directory} {node} --lost",
    "wrong-server": "Stop the server that has taken this address, then start the node that belongs there.",
    "ring": "Distribute the current rings: objstore ring push --cluster {directory}",
    "unconfirmed": "Start or reconnect the other nodes, or repair the file that the cause names.",
    "config": "Compare the nodes, and set the right value: objstore config diff --cluster {directory}",
    "damaged-file": "Restart the node. Its start restores the file from the drives, or says what else to do.",
    "clock": "Correct the clock. If it is right, confirm its time: objstore confirm-time --cluster {directory}",
    "site": "Check that the other site is running and reachable: objstore site status --cluster {directory}",
    "unknown": "Check that all nodes are running, and that their agents can reach each other.",
}
"""The suggested fix for each kind of reason (HealthProblem.what).

A fix may discard data only if it states the condition under which that is safe, because a drive that is unmounted or a
node that is down looks the same as a lost one. tests/cluster/test_advice.py executes every command.
"""
RELIEF_STEP = "Wait. Data is moving from this drive to others, and its space for uploads returns {when}."
"""The fix that replaces the addition of a drive while a change is relieving the full one."""
DRIVE_STEPS = {
    " is missing": "Mount the drive again. If a new drive is at its place, or the link to it was lost: "
    "objstore drive replace --cluster {directory} {node} {drive}",
    " is unmounted": "Mount the drive again, or mount a new one in its place.",
    "mounted in another drive's place": "Mount each drive at its own place, or restart the node with their paths: "
    "objstore up {directory} --drives PATH ...",
    "lost the extended attributes": "Copy the drive again with its attributes, or see doc/operations/drives.md.",
    "has not been converted": "Convert it: objstore upgrade --cluster {directory}",
    "has missed the upgrade": "Mount a new drive in its place. Only if no data is lost, you may empty this one.",
    " is refused": "Mount the right drive there.",
}
"""The fixes that replace STEPS["disk"], by the first of these phrases that the problem's text has."""
_DOCTOR = "Check this node's drives and files: objstore doctor --cluster {directory}"
_CLOCK = "Check the clock of this machine, and that of the one that has issued the certificate."
PHRASE_STEPS = {
    "disk": DRIVE_STEPS,
    "certificate": {" is not valid before ": _CLOCK},
    "certificate-rejected": {" is not valid before ": _CLOCK},
    "config": {OTHER_ROOT_KEYS: "Restart the node with the root keys that another node was last started with."},
    "unreachable": {COORDINATOR: _TAKE_OVER},
    "reclaim-node": {COORDINATOR: _TAKE_OVER},
    "process": {" is starting": f"Wait a few seconds. If it does not become ready, see why: {_WARNINGS}"},
    "unknown": {
        COORDINATOR: _TAKE_OVER,
        "because the ring coordinator, ": _TAKE_OVER,
        "it counts as down after": "A busy machine recovers by itself. If this stays, check its load and its network.",
        "drives did not respond within": _DOCTOR,
        "drive {node}/": _DOCTOR,
        "the configuration cannot be read": _DOCTOR,
        ".recon cannot be read": "Repair the permissions of the file, or delete it. It is written again automatically.",
        "; to ": "",
    },
}
"""The same for each kind of problem. Doctor examines only its own node. A text with "; to …" names its own fix."""
_FAILURES = (
    "wrong-server",
    "disk",
    "node",
    "process",
    "unreachable",
    "removed",
    "full",
    "unusable",
    "empty",
    "ring",
    "unknown",
)
"""The kinds of problem that cause others, in the order in which they are shown."""
_CONSEQUENCES = frozenset({"copies", "fragments", "pass-failed", "handoffs", "async-pending", "votes"})
_OF_BACKFILL = frozenset({"fragments", "pass-failed", "handoffs", "async-pending"})
"""The consequences that outlast a failure while its drive is being filled."""
_EXPLAINED_BY = {
    "unknown": ("unreachable",),
    "unreachable": ("node", "process"),
    "unusable": ("disk", "full"),
    "quarantined": ("damaged",),
    "near-full": ("full",),
}
"""The kinds of problem that only repeat one of some other kinds, if that concerns the same node."""


@dataclass(frozen=True, slots=True)
class RequestImpact:
    """Whether clients' requests succeed. It is derived from the available replicas, not measured."""

    state: Literal["served", "uncertain", "failing"]
    text: str


def step_for(problem: HealthProblem, directory: str) -> str:
    """Returns the suggested fix with its command's arguments, or "" for a kind that this release does not know."""
    if UPGRADE_STEP in problem.text:  # The text names the fix, and the usual one for its kind would be wrong.
        return ""
    special = PHRASE_STEPS.get(problem.what, {}).items()
    fitting = (each for phrase, each in special if phrase.format(node=problem.node) in problem.text)
    step = next(fitting, STEPS.get(problem.what, ""))
    drive = shlex.quote(drive_of(problem) or "DRIVE")
    return step.format(directory=shlex.quote(directory), node=problem.node, drive=drive)


def drive_of(problem: HealthProblem) -> str:
    """Returns the name of the affected drive, which only the text has, or "" if the problem concerns no drive."""
    prefix = f"drive {problem.node}/"
    return problem.text.removeprefix(prefix).partition(" is ")[0] if problem.text.startswith(prefix) else ""


def cause_indexes(problems: Sequence[HealthProblem]) -> list[int]:
    """Returns the positions of the problems that are not consequences of others, the most fundamental first."""

    def rank(index: int) -> int:
        problem = problems[index]
        if problem.what in _FAILURES:
            return _FAILURES.index(problem.what)
        is_urgent = problem.severity is ClusterHealth.DATA_AT_RISK or problem.what == "certificate-rejected"
        return -1 if is_urgent else len(_FAILURES)

    def is_consequence(problem: HealthProblem) -> bool:
        is_repeated = any((what, problem.node) in found for what in _EXPLAINED_BY.get(problem.what, ()))
        is_of_backfill = (
            "votes" in kinds and problem.what in _OF_BACKFILL and problem.severity is ClusterHealth.DEGRADED
        )
        return is_repeated or is_of_backfill or (problem.what in _CONSEQUENCES and not kinds.isdisjoint(_FAILURES))

    found, kinds = {(problem.what, problem.node) for problem in problems}, {problem.what for problem in problems}
    return sorted((index for index, problem in enumerate(problems) if not is_consequence(problem)), key=rank)


def health_fields(problems: Sequence[HealthProblem], impact: RequestImpact) -> dict[str, str]:
    """Returns the fields `health` and `verdict` of a report.

    Scripts know only three values of `verdict`, so it has the worst of them during an outage.
    """
    if impact.state == "failing":
        return {"health": OUTAGE, "verdict": ClusterHealth.DATA_AT_RISK.value}
    return dict.fromkeys(("health", "verdict"), overall_health(problems).value)


def request_impact(
    problems: Sequence[HealthProblem],
    copies: Iterable[MissingReplicas],
    writable: Iterable[MissingReplicas] | None = None,
    *,
    has_proxy: bool = True,
    largest_upload_bytes: int | None = None,
) -> RequestImpact:
    """Returns the effect of the problems on requests.

    copies: The partitions with unavailable replicas.
    writable: The same with full drives counted as unavailable, or None if that is not known.
    has_proxy: False if a proxy is configured but none of its workers is ready.
    largest_upload_bytes: The field of ClusterSnapshot.
    """
    kinds, known = {problem.what for problem in problems}, tuple(copies)
    if not has_proxy:
        return RequestImpact("failing", "Requests to this node are failing, because its proxy is not ready.")
    if rejected := {problem.node or "this node" for problem in problems if problem.what == "certificate-rejected"}:
        nodes = ", ".join(sorted(rejected))
        return RequestImpact("failing", f"Requests to {nodes} are failing, because clients reject the certificate.")
    if any(fact.fewest < _needed_to_read(fact) for fact in known):
        return RequestImpact("failing", "Requests are failing (503) for the data that has too few available replicas.")
    if not all(map(_accepts_writes, known)):
        return RequestImpact("failing", "Writes that need the unavailable drives are failing (503). Reads are served.")
    if not all(map(_accepts_writes, writable or ())):
        return RequestImpact("failing", "Uploads that need the full drives are refused (507). Downloads are served.")
    if fenced := [problem.node for problem in problems if problem.what == "unconfirmed"]:
        return RequestImpact("failing", f"Requests to {', '.join(fenced)} are failing (503).")
    if "ring" in kinds or _has_unknown_replicas(problems):
        return RequestImpact("uncertain", "Requests may be failing: the state of some replicas is not known.")
    if "unmoved" in kinds:
        return RequestImpact(
            "uncertain", "Requests for the keys that were not moved are failing (503). Others are served."
        )
    if any(each.what == "damaged" and each.severity is ClusterHealth.DATA_AT_RISK for each in problems):
        return RequestImpact("uncertain", "Requests for the damaged data may be failing (503). Others are served.")
    if "full" in kinds and writable is None:
        return RequestImpact("uncertain", "Uploads that need the full drives may be failing. Downloads are served.")
    if "votes" in kinds and any(fact.is_strong for fact in (*known, *(writable or ()))):
        return RequestImpact("uncertain", "Requests that depend on a backfilling replica may be failing.")
    text = "Requests are served" + " by the remaining replicas" * bool(known)
    if "near-full" in kinds and largest_upload_bytes is not None and largest_upload_bytes < _UPLOAD_MAX_BYTES:
        text += f", but the fullest drive refuses uploads above about {describe_size(largest_upload_bytes)}"
    return RequestImpact("served", f"{text}.")


def _has_unknown_replicas(problems: Sequence[HealthProblem]) -> bool:
    """The replicas of an unreachable node already count as unavailable, so its silence hides nothing."""
    unreachable = {problem.node for problem in problems if problem.what == "unreachable"}
    unknown = (problem for problem in problems if problem.what == "unknown")
    return any(each.node not in unreachable or each.text.startswith(STATE_UNKNOWN) for each in unknown)


def _accepts_writes(fact: MissingReplicas) -> bool:
    if fact.scheme is not None:
        return fact.fewest >= fragment_write_quorum(fact.scheme)
    needed = required_replicas(fact.expected, is_strong=fact.is_strong)
    if fact.is_strong:
        return fact.fewest >= needed
    # Handoffs take the place of the primaries.
    return fact.fewest > 0 if fact.usable_drives is None else max(fact.fewest, fact.usable_drives) >= needed


def _needed_to_read(fact: MissingReplicas) -> int:
    if fact.scheme is not None:
        return fragment_read_quorum(fact.scheme)
    if not fact.is_strong:
        return 1
    return quorum_size(fact.expected) if fact.accepts_half else required_replicas(fact.expected, is_strong=True)
