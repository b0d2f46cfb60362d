"""objstore ring status|replicas|power|continue|pause|resume|push|rebuild: operates on all rings of a cluster."""

import argparse
import json
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from objstore.admin import journal
from objstore.admin.drive_changes import ChangeRequest
from objstore.admin.remote.reports import remote_ring_status
from objstore.admin.reports.ring_report import ring_status
from objstore.admin.rings import RingAdmin
from objstore.cli.cluster.arguments import add_cluster, cluster_argument, existing_directory
from objstore.cli.cluster.console_login import console_of
from objstore.cli.cluster.plan_view import format_wait
from objstore.cli.cluster.ring_changes import (
    add_change_arguments,
    as_command_errors,
    change_of,
    confirm_change,
    execute_change,
    nodes_of,
    request_change,
)
from objstore.cli.cluster.status import table
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.agent.client import CoordinatorClient
from objstore.cluster.rebalance.changes import POWER_MAX, REPLICAS_MAX
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.steps import RELEASING
from objstore.cluster.state.node_state import ClusterView, ObservedNode, differing_rings
from objstore.ring.reload import CHECK_INTERVAL_S

EXAMPLE = """\
example:
  objstore ring status
  objstore ring replicas 3       raise the replica count while clients keep working
  objstore ring power 12         raise the partition power likewise
  objstore ring continue --yes   run the next step of a change that could not move everything at once
  objstore ring pause            suspend further steps until: objstore ring resume
  objstore ring push             adopt edits made with objstore-ring-builder and send them to all nodes
                                 (prompts before replacing rings that were installed manually)
  objstore ring rebuild          recreate lost builder files from the rings
  objstore ring status --cluster https://storage.example.com:8090   work remotely, through the console

Exit codes: 0 success, and all nodes have the same rings; 1 refused, or a node's rings differ; 2 --yes is required.
"""
_SETTLE_POLLS, _SETTLE_POLL_S = 20, 0.5
"""Together they exceed one round of the ring coordinator."""
_NODE_COLUMNS = ("node", "address", "rings", "seen")
_COLUMNS = ("ring", "version", "digest", "power", "drives", "balance", "dispersion", "waiting", "draining", "differs")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "action", choices=("status", "replicas", "power", "continue", "pause", "resume", "push", "rebuild")
    )
    add_cluster(parser)
    parser.add_argument(
        "count", metavar="COUNT", nargs="?", type=_count, help="the new replica count or partition power"
    )
    parser.add_argument(
        "--policy",
        default="",
        metavar="NAME",
        help="replicas, power: raise only this policy, with the listings (default: all)",
    )
    parser.add_argument(
        "--min-part-hours",
        type=int,
        default=1,
        metavar="HOURS",
        help="rebuild: min_part_hours, which ring files do not record (default: %(default)s)",
    )
    add_change_arguments(parser)


def _count(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 10 and 1 <= int(text) <= REPLICAS_MAX):
        raise argparse.ArgumentTypeError(f"{text!r:.40}: expected a whole number from 1 to {REPLICAS_MAX}")
    return int(text)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.action == "replicas":
        if arguments.count is None:
            raise CommandError("ring replicas needs the new count, as in: objstore ring replicas 3", code=USAGE)
        request = ChangeRequest("replicas", replicas=arguments.count, policy=arguments.policy)
        return request_change(request, arguments, terminal)
    if arguments.action == "power":
        if arguments.count is None or arguments.count > POWER_MAX:
            raise CommandError(
                f"ring power needs a power of up to {POWER_MAX}, as in: objstore ring power 12",
                code=USAGE,
            )
        return request_change(
            ChangeRequest("power", power=arguments.count, policy=arguments.policy), arguments, terminal
        )
    if arguments.count is not None or arguments.policy:
        raise CommandError("COUNT and --policy apply only to ring replicas and ring power", code=USAGE)
    if arguments.plan and arguments.action in ("pause", "resume", "rebuild"):
        raise CommandError(f"nothing was changed: ring {arguments.action} has no --dry-run", code=USAGE)
    if arguments.action in _LOCAL_ACTIONS:
        rings = RingAdmin(existing_directory(arguments))
        with as_command_errors():
            return _LOCAL_ACTIONS[arguments.action](rings, arguments, terminal)
    if arguments.action == "status":
        return _status(arguments, terminal)
    if arguments.action == "continue":
        return _continue(arguments, terminal)
    return _pause(arguments, terminal, is_paused=arguments.action == "pause")


def _status(arguments: argparse.Namespace, terminal: Terminal) -> int:
    where = cluster_argument(arguments)
    with console_of(arguments, terminal) as console, as_command_errors():
        found = settled_status(
            lambda: (
                ring_status(RingAdmin(existing_directory(arguments)))
                if console is None
                else remote_ring_status(console)
            )
        )
    if arguments.json:
        terminal.say(json.dumps(found, indent=2))
    else:
        _show(found, where, terminal)
    return FAILED if found["notes"] or any(fact["differs"] for fact in found["rings"]) else OK


def settled_status(fetch: Callable[[], dict[str, Any]], pause: Callable[[float], None] = time.sleep) -> dict[str, Any]:
    """Returns the result of `fetch`, after a short wait if new rings are still on their way to the nodes.

    Every step of a change makes the rings differ for a moment. Whatever stops their distribution has a note.
    """
    found = fetch()
    for _ in range(_SETTLE_POLLS):
        if found["notes"] or not found["nodes"] or not any(fact["differs"] for fact in found["rings"]):
            break
        pause(_SETTLE_POLL_S)
        found = fetch()
    return found


def _show(found: Mapping[str, Any], where: str, terminal: Terminal) -> None:
    facts = found["rings"]
    terminal.say(f"{where}: rings at version {'-' if found['version'] is None else found['version']}")
    is_automatic = bool(found["steps"]) and not found["steps"].startswith(RELEASING)
    for line in table([_row(fact, is_automatic=is_automatic) for fact in facts], _COLUMNS):
        terminal.say(line)
    if found["nodes"]:
        terminal.say()
        for line in table([_node_row(node) for node in found["nodes"]], _NODE_COLUMNS):
            terminal.say(line)
    for note in found["notes"]:
        terminal.say(f"note: {note}")
    if found["steps"]:
        terminal.say(f"steps: {found['steps']}")
    if any(fact["draining"] for fact in facts) and not is_automatic:
        terminal.say(_next_step(where, facts))
    elif any(fact["waiting"] for fact in facts) and not found["steps"]:
        terminal.say("waiting: these partitions have moved recently; the time matters only for a further change")


def _next_step(where: str, facts: Sequence[Mapping[str, Any]]) -> str:
    # Only the builders record how long partitions must wait, and they may be on another node.
    is_known = all(fact["waiting"] is not None for fact in facts)
    when = f"; possible in {format_wait(max(fact['wait_s'] for fact in facts))}" if is_known else ""
    return f"drained drives still have partitions to move{when}: objstore ring continue --cluster {where}"


def _row(fact: Mapping[str, Any], *, is_automatic: bool) -> dict[str, object]:
    """Formats a RingSummary, given as JSON, as a table row. An automatic step does not wait for the clock."""
    until = "the next step" if is_automatic and fact["waiting"] else f"{fact['wait_s'] // 60} min"
    return {
        "ring": fact["ring"],
        "version": "-" if fact["version"] is None else str(fact["version"]),
        "digest": fact["sha256"][:12],
        "power": str(fact.get("part_power") or "-"),
        "drives": str(fact["drives"]),
        "balance": f"{fact['balance']:.2f} %",
        "dispersion": f"{fact['dispersion']:.2f} %",
        "waiting": "-" if fact["waiting"] is None else f"{fact['waiting']} for {until}",
        "draining": str(fact["draining"]),
        "differs": ", ".join(fact["differs"]),
    }


def _node_row(node: Mapping[str, Any]) -> dict[str, object]:
    """Formats a node's ring state, given as JSON, as a table row."""
    return {
        "node": node["name"],
        "address": node["ip"],
        "rings": str(node["rings"]["version"]),
        "seen": "never" if node["age_ms"] is None else f"{node['age_ms'] / 1000:.0f} s ago",
    }


def _continue(arguments: argparse.Namespace, terminal: Terminal) -> int:
    """Runs the next step of a change. A step that moves nothing needs no confirmation."""
    with change_of(ChangeRequest("continue"), arguments, terminal) as change:
        plan = change.plan().plan
        if plan.refusals or plan.moves or plan.released:
            return execute_change(change, arguments, terminal)
    if arguments.json:
        terminal.say(json.dumps({"applied": False, "plan": plan.to_json()}, indent=2))
    else:
        terminal.say(f"nothing has to move: the rings at version {plan.version} are unchanged")
    return OK


def _pause(arguments: argparse.Namespace, terminal: Terminal, *, is_paused: bool) -> int:
    where = cluster_argument(arguments)
    with nodes_of(arguments, terminal) as nodes, as_command_errors(f"objstore ring status --cluster {where}"):
        nodes.pause(is_paused=is_paused)
    if is_paused:
        terminal.say(f"further steps are paused; resume them with: objstore ring resume --cluster {where}")
    else:
        terminal.say("further steps start automatically when replication has finished")
    return OK


def _push(rings: RingAdmin, arguments: argparse.Namespace, terminal: Terminal) -> int:
    """Adopts manual edits to the rings. A single-machine cluster needs no distribution afterwards."""
    if rings.client is not None:
        return _push_to_nodes(rings, rings.client, arguments, terminal)
    with as_command_errors():
        found = RingCoordinator(rings.directory.etc).rings()
    if not arguments.plan:
        _note(rings, terminal, "push")
    if arguments.json:
        digests = {name: digest for name, (digest, _) in found.files.items()}
        terminal.say(json.dumps({"version": found.version, "rings": digests}, indent=2))
    else:
        terminal.say(
            f"rings at version {found.version} ({', '.join(sorted(found.files))}); running servers use them within "
            f"{CHECK_INTERVAL_S:.0f} s"
        )
    return OK


def _note(rings: RingAdmin, terminal: Terminal, *words: str) -> None:
    journal.note(rings.directory, journal.current_author(terminal.environ), "ring", *words)


def _push_to_nodes(
    rings: RingAdmin, client: CoordinatorClient, arguments: argparse.Namespace, terminal: Terminal
) -> int:
    """Has the ring coordinator send its rings to all nodes, and fails if a node has different rings afterwards.

    Manually installed rings are replaced only after confirmation. Raises CommandError if the coordinator's own rings
    were installed manually.
    """
    with as_command_errors():
        facts = client.facts() if arguments.plan else client.push(is_forced=False)
    replaced = [
        f"{node.name}: {', '.join(names)}" for node in facts.nodes if (names := _manually_installed(node, facts))
    ]
    if facts.foreign:
        raise CommandError(*(f"nothing was pushed: {facts.holder}: {text}" for text in facts.foreign), code=FAILED)
    if replaced and not arguments.json:
        terminal.say(
            f"plan: rings of {facts.holder} at version {facts.version} replace these manually installed rings:"
        )
        for line in replaced:
            terminal.say(f"  {line}")
    if replaced and not arguments.plan:
        if arguments.json and not arguments.yes:
            raise CommandError(
                "--json cannot prompt for confirmation: add --yes to apply the change, or --dry-run to preview it",
                code=USAGE,
            )
        if not confirm_change(arguments, terminal):
            return FAILED
        with as_command_errors():
            facts = client.push(is_forced=True)
    if not arguments.plan:
        _note(rings, terminal, "push")
    return _print_push_result(facts, arguments.json, terminal)


def _manually_installed(node: ObservedNode, facts: ClusterView) -> list[str]:
    """Returns the names of the rings that were installed manually on a node and differ from the ring coordinator's."""
    return [name for name in node.rings.foreign if node.rings.digests.get(name) != facts.digests.get(name)]


def _print_push_result(facts: ClusterView, as_json: bool, terminal: Terminal) -> int:
    behind = {name for name, _ in differing_rings(facts)} | {node.name for node in facts.nodes if node.problem}
    if as_json:
        terminal.say(json.dumps(facts.to_json(), indent=2))
        return FAILED if behind or facts.foreign else OK
    terminal.say(f"rings of {facts.holder} at version {facts.version}")
    for node in facts.nodes:
        # Most problems begin with the node's name, because status shows them on their own.
        problem = node.problem.removeprefix(f"{node.name}: ").removeprefix(f"{node.name} ")
        terminal.say(f"  {node.name}: {problem or ('rings differ' if node.name in behind else 'up to date')}")
    for note in facts.foreign:
        terminal.say(f"note: {note}")
    return FAILED if behind or facts.foreign else OK


def _rebuild(rings: RingAdmin, arguments: argparse.Namespace, terminal: Terminal) -> int:
    if not rings.has_builders:
        raise CommandError(
            "another node is the ring coordinator; if that node is lost, run: objstore node holder "
            f"--cluster {rings.directory.root} --lost"
        )
    question = "Recreate the builders from the ring files? Existing builders are saved in backups/."
    if not arguments.yes:
        if not terminal.is_interactive:
            raise CommandError(
                "nothing was changed: add --yes to recreate the builders from the ring files", code=USAGE
            )
        if not terminal.confirm(question):
            terminal.say("nothing was changed")
            return FAILED
    with as_command_errors(f"objstore ring status --cluster {rings.directory.root}"):
        found = RingCoordinator(rings.directory.etc).rebuild_from_rings(arguments.min_part_hours)
    _note(rings, terminal, "rebuild")
    if arguments.json:
        terminal.say(json.dumps({"version": found.version}, indent=2))
    else:
        terminal.say(
            f"builders recreated from the rings, now at version {found.version}; nothing moves for "
            f"{arguments.min_part_hours} h, because ring files do not record when partitions last moved"
        )
    return OK


_LOCAL_ACTIONS: Mapping[str, Callable[[RingAdmin, argparse.Namespace, Terminal], int]] = {
    "push": _push,
    "rebuild": _rebuild,
}
"""The actions that deal with manually changed files. They require a node's directory."""
