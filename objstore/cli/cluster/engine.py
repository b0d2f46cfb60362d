"""objstore engine [ENGINE]: shows or changes how the objects of each policy are stored."""

import argparse
import json
import shlex
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from objstore.admin import journal
from objstore.admin.configuration.lowering import DrivesNotLowered, lower_cluster, lowered_text
from objstore.admin.configuration.settings import change_settings
from objstore.admin.engines import EngineAdmin
from objstore.admin.native_buckets import NativeBucket
from objstore.admin.reloads import ClusterEngines, ClusterMachines
from objstore.cli.cluster.arguments import add_directory_or_conf, existing_directory, settle_directory_or_conf
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.conversion_report import DriveReport
from objstore.cluster.local.engine_settings import LEAVING_PACKED, EngineStage
from objstore.cluster.local.engine_state import EngineState
from objstore.cluster.status.engines import progress_text
from objstore.config.cluster import ENGINE_MODULES, load_cluster
from objstore.core.entries import ENTRIES_FORMAT
from objstore.core.errors import DomainError
from objstore.core.policy import FILE_ENGINE, OFFERED_ENGINES, Policy
from objstore.core.stored_formats import CHECKSUMS_FORMAT
from objstore.runtime.process import lock
lazy from objstore.node.manual_conversion import advance
lazy from objstore.node.swift_format import convert_to_swift

EXAMPLE = """\
engines:
  packed   small objects are stored in a few large files on each drive (the default of new clusters)
  files    every object is a file in Swift's layout, which Swift can read

example:
  objstore engine                            show the engine of each policy, and the progress of a conversion
  objstore engine packed                     convert all policies on all nodes, without downtime
  objstore engine files --policy gold        convert one policy back
  objstore engine --conf /etc/swift packed   take the next step on a machine whose servers are separate services

Before a policy goes to files, the command converts its native buckets to Swift's format of versions. After that, the
nodes keep converting if the command is interrupted. Repeat it to complete the conversion, or name the other engine to
reverse it. If no policy stays packed, it first lowers stored_format from 6 to 5.
Exit codes: 0 success; 1 refused or failed; 3 a conversion is unfinished; 78 no cluster in DIR.
"""
UNFINISHED = 3
REPORT_EVERY_S = 5.0


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_directory_or_conf(parser, "engine", f"convert to {' or '.join(OFFERED_ENGINES)}")
    parser.add_argument(
        "--policy", metavar="NAME", action="append", default=[], help="only this storage policy (may be repeated)"
    )
    parser.add_argument("--no-wait", action="store_true", help="return as soon as the nodes are converting")
    parser.add_argument("--json", action="store_true", help="print the resulting state as JSON")


def settle_directory(arguments: argparse.Namespace, environ: Mapping[str, str]) -> None:
    settle_directory_or_conf(arguments, environ, "engine", OFFERED_ENGINES)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    try:
        return _run_on_cluster(arguments, terminal) if arguments.conf is None else _run_on_conf(arguments, terminal)
    except DomainError as error:
        raise CommandError(printable(str(error)), code=FAILED) from None
    except OSError as error:
        raise CommandError(f"{error.filename}: {error.strerror}", code=FAILED) from None


def _run_on_cluster(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory = existing_directory(arguments)
    policies, admin = _policies(directory.etc, arguments), EngineAdmin(directory)
    progress = _Progress(policies, terminal, is_quiet=arguments.json)

    def on_stage(stage: EngineStage) -> None:
        if not progress.has_said:
            names = [word for name in arguments.policy for word in ("--policy", name)]
            journal.note(directory, journal.current_author(terminal.environ), "engine", arguments.engine, *names)
        progress.say(f"reloading the nodes, so that {_effect(stage)}")

    def on_bucket(bucket: NativeBucket) -> None:
        progress.say(f"converting the versions of {bucket} to Swift's format")

    def convert_buckets(buckets: Sequence[NativeBucket]) -> None:
        convert_to_swift(directory.etc, buckets, on_bucket)

    if arguments.engine:
        on_progress = (lambda found: None) if arguments.no_wait else progress.show
        indexes = [policy.index for policy in policies]
        waits = not arguments.no_wait
        must_lower = False
        if arguments.engine == FILE_ENGINE:
            try:
                _leave_checksums_format(directory, indexes, journal.current_author(terminal.environ), progress)
            except DrivesNotLowered:
                must_lower = True  # The other drives can be converted meanwhile.
        has_ended = admin.convert(
            indexes, arguments.engine, on_stage, on_progress, waits=waits, convert_buckets=convert_buckets
        )
        if has_ended and must_lower:
            progress.note(lowered_text(lower_cluster(directory)))
    return _print(["--cluster", str(directory.root)], policies, admin.read(), terminal, as_json=arguments.json)


def _leave_checksums_format(
    directory: ClusterDirectory, indexes: Sequence[int], author: str, progress: _Progress
) -> None:
    """Makes the databases usable for Swift, if all policies will have its layout. An earlier try may have failed."""
    cluster = load_cluster(directory.etc)
    if any(policy.engine != FILE_ENGINE and policy.index not in indexes for policy in cluster.policies):
        return
    if cluster.stored_format >= CHECKSUMS_FORMAT:
        ClusterMachines(directory).settled()  # A cluster that cannot be converted now keeps its format.
        progress.note(f"setting stored_format={ENTRIES_FORMAT}, because Swift cannot use databases with checksums")
        progress.note(
            lowered_text(change_settings(directory, {"stored_format": str(ENTRIES_FORMAT)}, author)["lowered"])
        )
    elif cluster.stored_format == ENTRIES_FORMAT and (count := lower_cluster(directory)):
        progress.note(lowered_text(count))


def _run_on_conf(arguments: argparse.Namespace, terminal: Terminal) -> int:
    etc = arguments.conf
    policies = _policies(etc, arguments)
    progress = _Progress(policies, terminal, is_quiet=arguments.json)
    if arguments.no_wait:
        raise CommandError("--no-wait cannot be combined with --conf, which converts the objects itself", code=USAGE)
    if arguments.engine and lock.is_held(ClusterDirectory(etc.parent).run):
        raise CommandError(f"objstore up runs these servers; use: objstore engine --cluster {etc.parent}", code=USAGE)

    def on_progress(drives: Sequence[DriveReport]) -> None:
        progress.show(ClusterEngines({str(etc): EngineState({}, tuple(drives))}))

    indexes = [policy.index for policy in policies]
    if arguments.engine and (stage := advance(etc, indexes, arguments.engine, on_progress)):
        progress.say(f"reload every server and daemon of this machine now, so that {_effect(stage)}")
    state = EngineState({policy.index: EngineStage.of(policy) for policy in load_cluster(etc).policies})
    return _print(["--conf", str(etc)], policies, ClusterEngines({str(etc): state}), terminal, as_json=arguments.json)


def _policies(etc: Path, arguments: argparse.Namespace) -> list[Policy]:
    """Returns the policies that --policy names, or all."""
    policies = load_cluster(etc).policies
    for name in arguments.policy:
        if policies.by_name(name) is None:
            known = ", ".join(policy.name for policy in policies)
            raise CommandError(f"--policy {name}: expected one of the policies {known}", code=USAGE)
    named = {policies.by_name(name) for name in arguments.policy}
    chosen = [policy for policy in policies if not named or policy in named]
    for policy in chosen:
        if arguments.engine and policy.engine not in ENGINE_MODULES:
            raise CommandError(f"policy {policy.name} has the engine {policy.engine}, which cannot be converted")
    return chosen


class _Progress:
    """The messages during a conversion. The progress is shown when it has changed, but not too often."""

    def __init__(self, policies: Sequence[Policy], terminal: Terminal, *, is_quiet: bool) -> None:
        self.has_said = False
        self._policies = policies
        self._terminal = terminal
        self._is_quiet = is_quiet
        self._shown, self._shown_s = "", time.monotonic() - REPORT_EVERY_S / 2

    def say(self, text: str) -> None:
        self.has_said = True
        self.note(text)

    def note(self, text: str) -> None:
        """Prints a message that does not concern the conversion itself."""
        if not self._is_quiet:
            self._terminal.say(text)

    def show(self, found: ClusterEngines) -> None:
        text = "\n".join([progress_text(_drives(found, self._policies)), *_obstacle_lines(found, self._policies)])
        if text != self._shown and time.monotonic() - self._shown_s >= REPORT_EVERY_S:
            self._shown, self._shown_s = text, time.monotonic()
            self.say(text)


def _print(
    where: Sequence[str], policies: Sequence[Policy], found: ClusterEngines, terminal: Terminal, *, as_json: bool
) -> int:
    """Prints the state and returns the exit code. `where` has the arguments that name the cluster."""
    rows = [_row(policy, found) for policy in policies]
    if as_json:
        terminal.say(json.dumps({"policies": rows, "problems": found.problems}, indent=2))
    else:
        for policy, row in zip(policies, rows, strict=True):
            for line in _lines(where, policy, row, found):
                terminal.say(line)
        for name, problem in found.problems.items():
            terminal.report_problem(f"{name} is not included: {problem}")
    return FAILED if found.problems else OK if all(row["engine"] for row in rows) else UNFINISHED


def _effect(stage: EngineStage) -> str:
    if not stage.convert_to:
        return "the conversion ends"
    if stage == LEAVING_PACKED:
        return "no further bucket gets the native format of versions"
    if not stage.moves_objects:
        return "every process can read packed objects"
    return f"they write {'packed objects' if stage.engine == stage.convert_to else 'files'} and convert the others"


def _drives(found: ClusterEngines, policies: Sequence[Policy]) -> list[dict[str, Any]]:
    indexes = {policy.index for policy in policies}
    return [each.to_json() for state in found.states.values() for each in state.drives if each.policy in indexes]


def _obstacle_lines(found: ClusterEngines, policies: Sequence[Policy]) -> list[str]:
    drives = {f"{each['node']}/{each['drive']}": each["problem"] for each in _drives(found, policies)}
    return [f"  waiting for {name}: {problem}" for name, problem in (found.obstacles | drives).items() if problem]


def _row(policy: Policy, found: ClusterEngines) -> dict[str, Any]:
    """Returns the state of a policy. Its `engine` is None unless all nodes have completely reached the same one."""
    nodes = [
        {
            "node": name,
            "engine": stage.engine,
            "convert_to": stage.convert_to,
            "is_stranded": policy.index in state.stranded,
        }
        for name, state in found.states.items()
        if (stage := state.stages.get(policy.index)) is not None
    ]
    engines = {node["engine"] for node in nodes}
    is_settled = len(engines) == 1 and not any(node["convert_to"] or node["is_stranded"] for node in nodes)
    engine = engines.pop() if is_settled else None
    return {
        "name": policy.name,
        "index": policy.index,
        "engine": engine,
        "nodes": nodes,
        "drives": _drives(found, [policy]),
    }


def _lines(where: Sequence[str], policy: Policy, row: dict[str, Any], found: ClusterEngines) -> list[str]:
    if row["engine"]:
        return [f"{policy.name}: {row['engine']}"]
    by_state: dict[str, list[str]] = {}
    for node in row["nodes"]:
        text = str(EngineStage(node["engine"], node["convert_to"]))
        by_state.setdefault(text + ", but with unreadable packed objects" * node["is_stranded"], []).append(
            node["node"]
        )
    states = [text if len(by_state) == 1 else f"{text} on {', '.join(names)}" for text, names in by_state.items()]
    target = next((node["convert_to"] for node in row["nodes"] if node["convert_to"]), "ENGINE")
    command = shlex.join(["objstore", "engine", *where, target, "--policy", policy.name])
    progress = [f"  {progress_text(row['drives'])}"] if row["drives"] else []
    return [
        f"{policy.name}: {'; '.join(states)}",
        *progress,
        *_obstacle_lines(found, [policy]),
        f"  complete it with: {command}",
    ]
