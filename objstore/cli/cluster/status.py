"""objstore status: shows the whole cluster's health with its causes, and on request drives, processes and daemons."""

import argparse
import json
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from objstore.admin.reports.cluster_report import cluster_report
from objstore.admin.reports.request_history import cluster_day
from objstore.backend.daemon.pass_ import FAILURES
from objstore.cli.cluster.arguments import add_cluster, existing_directory, supervisor_response
from objstore.cli.cluster.status_summary import diagnosis_lines, headline, inventory_lines, is_outage, release_lines
from objstore.cli.recon.numbers import format_bytes
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.diagnosis import OUTAGE
from objstore.cluster.health.rules import ClusterHealth, HealthProblem
from objstore.cluster.health.wording import with_short_accounts
from objstore.cluster.status.changes import change_lines
from objstore.cluster.status.hardware import failed_drive_lines
from objstore.cluster.status.policies import policy_lines
from objstore.cluster.status.progress import progress_lines
from objstore.cluster.status.verification import verification_lines
from objstore.core.account_names import short_account
from objstore.core.errors import DomainError
from objstore.core.names import RESERVED
from objstore.core.sizes import describe_size
from objstore.runtime.process.expendable import result_of
lazy from objstore.admin.remote.reports import remote_cluster_report, remote_day
lazy from objstore.cli.cluster.console_login import console_of
lazy from objstore.cluster.agent.client import is_multi_node, key_catch_up_of
lazy from objstore.cluster.agent.key_catch_up import NotAMember

EXAMPLE = """\
example:
  objstore status --all        also list every drive
  objstore status --verbose    also list all problems and drives, and this machine's processes and daemons
  objstore status --json
  objstore status --watch
  objstore status --requests   show hourly request statistics
  objstore status --cluster https://storage.example.com:8090   work remotely, through the console

Exit codes: 0 OK; 3 DEGRADED, which needs attention; 1 OUTAGE, DATA AT RISK, or not running; 78 no cluster in DIR.
"""
DEGRADED = 3
EXIT_CODES = {ClusterHealth.OK: OK, ClusterHealth.DEGRADED: DEGRADED, ClusterHealth.DATA_AT_RISK: FAILED}
REASONS_SHOWN = 30
WATCH_S = 2.0
_CLEAR = "\x1b[H\x1b[2J"
_COLUMNS = ("pid", "role", "node", "device", "ports", "state", "restarts")
_REQUEST_COLUMNS = ("from (UTC)", "requests", "4xx", "5xx", "p50", "p99", "received", "sent")
_DRIVE_COLUMNS = ("node", "state", "drive", "used", "free", "size", "to move", "errors", "problem")
_HOUR_MINUTES = 60
_DAEMON_COLUMNS = ("daemon", "node", "state", "passes", "last", "elapsed", "jobs", "failures", "counts")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_cluster(parser)
    parser.add_argument("--json", action="store_true", help="print one JSON object (with --watch: one per line)")
    parser.add_argument(
        "--watch",
        nargs="?",
        type=_seconds,
        const=WATCH_S,
        metavar="SECONDS",
        help=f"refresh at this interval until Ctrl-C (default: {WATCH_S:g})",
    )
    parser.add_argument("-v", "--verbose", action="store_true", help="also list all problems, processes and daemons")
    parser.add_argument("--requests", action="store_true", help="show requests, errors and bytes for the last 24 hours")
    parser.add_argument("--all", action="store_true", help="also list every drive")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    with _source(arguments, terminal) as source:
        return _print_status(source, arguments, terminal)


@dataclass(frozen=True, slots=True)
class StatusSource:
    """The functions that fetch a cluster's status, locally or through a console. All of them raise CommandError.

    cluster: Returns cluster_report().
    day: Returns the hourly request statistics of the last 24 hours, and messages about nodes that are not included.
    """

    cluster: Callable[[], Mapping[str, Any]]
    day: Callable[[], tuple[Sequence[Mapping[str, Any]], Sequence[str]]]


@contextmanager
def _source(arguments: argparse.Namespace, terminal: Terminal) -> Iterator[StatusSource]:
    if isinstance(arguments.directory, Path):
        directory = existing_directory(arguments)
        yield StatusSource(partial(_cluster, directory), partial(_day, directory))
        return
    with console_of(arguments, terminal) as console:
        assert console is not None, "it is an address"
        yield StatusSource(
            partial(remote_cluster_report, console),
            partial(remote_day, console, _HOUR_MINUTES),
        )


def _cluster(directory: ClusterDirectory) -> Mapping[str, Any]:
    supervisor = supervisor_response(directory, {"do": "status"})
    report: Mapping[str, Any] = result_of(partial(cluster_report, directory, supervisor))
    if report["health"] == OUTAGE:
        _require_membership(directory)
    return report


def _require_membership(directory: ClusterDirectory) -> None:
    """To a removed node all others look unreachable, and the report's advice for that would be wrong."""
    if not is_multi_node(directory):
        return
    with suppress(DomainError, OSError):  # The report names a file that cannot be used.
        try:
            result_of(key_catch_up_of(directory).require_membership)
        except NotAMember as error:
            raise CommandError(f"{directory.root}: {error}", code=FAILED) from None


def _day(directory: ClusterDirectory) -> tuple[Sequence[Mapping[str, Any]], Sequence[str]]:
    day, problems = cluster_day(directory, time.time(), _HOUR_MINUTES)
    return day, [f"requests of {name} are not included: {problem}" for name, problem in problems.items()]


def _print_status(source: StatusSource, arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.requests:
        return _print_requests(source, terminal, arguments.json)

    def print_once(indent: int | None) -> int:
        return print_report(
            source.cluster(), terminal, arguments.json, indent, is_verbose=arguments.verbose, lists_drives=arguments.all
        )

    if arguments.watch is None:
        return print_once(2)
    is_screen = terminal.stdout.isatty() and not arguments.json

    def again() -> int:
        if is_screen:
            terminal.stdout.write(_CLEAR)
        return print_once(None)

    return watch(again, partial(time.sleep, arguments.watch))


def _print_requests(source: StatusSource, terminal: Terminal, as_json: bool) -> int:
    day, notes = source.day()
    for note in notes:
        terminal.report_problem(note)
    if as_json:
        terminal.say(json.dumps(day, indent=2))
        return OK
    rows = [_request_row(span) for span in day if span["minutes"]]
    for line in table(rows, _REQUEST_COLUMNS):
        terminal.say(line)
    return OK


def _request_row(span: Mapping[str, Any]) -> dict[str, Any]:
    p50, p99 = (None if span[name] is None else f"{span[name] * 1000:.0f} ms" for name in ("median_s", "slow_s"))
    return {
        "from (UTC)": time.strftime("%Y-%m-%d %H:%M", time.gmtime(span["began_s"])),
        "requests": str(span["requests"]),
        "4xx": str(span["refused"]),
        "5xx": str(span["failed"]),
        "p50": p50,
        "p99": p99,
        "received": format_bytes(span["received_bytes"], True),
        "sent": format_bytes(span["sent_bytes"], True),
    }


def watch(again: Callable[[], int], pause: Callable[[], None]) -> int:
    """Calls again() repeatedly until Ctrl-C, which is the normal way to stop. Returns the last exit code."""
    code = OK
    try:
        while True:
            code = again()
            pause()
    except KeyboardInterrupt:
        return code


def print_report(
    report: Mapping[str, Any],
    terminal: Terminal,
    as_json: bool,
    indent: int | None = 2,
    *,
    is_verbose: bool = False,
    lists_drives: bool = False,
) -> int:
    """Prints the result of cluster_report(), and returns the exit code."""
    code = _exit_code(report)
    if as_json:
        terminal.say(json.dumps(report, indent=indent))
        return code
    state = "running, but requests are failing" if is_outage(report) and report["state"] == "ready" else report["state"]
    lines = [*_summary_lines(report, is_verbose), f"{report['directory']}: {state}"]
    if is_verbose or lists_drives:
        drives = [_drive_row(node, drive) for node in report["nodes"] for drive in node["drives"]]
        lines += ["", *table(drives, _DRIVE_COLUMNS)]
    if is_verbose:
        lines += ["", *table(report["processes"])]
    if is_verbose and report["daemons"]:
        lines += ["", *table([format_daemon_row(row, time.time()) for row in report["daemons"]], _DAEMON_COLUMNS)]
    _say_at_once(lines, terminal)
    return code


def _say_at_once(lines: Sequence[str], terminal: Terminal) -> None:
    """Uses one write, because a command whose reader has left, as `head` does, exits with 0 whatever the health."""
    terminal.stdout.write("".join(f"{line}\n" for line in lines))
    terminal.stdout.flush()


def _exit_code(report: Mapping[str, Any]) -> int:
    return FAILED if is_outage(report) else EXIT_CODES[ClusterHealth(report["verdict"])]


def _move_line(move: Mapping[str, Any]) -> str:
    kind, _, bucket = move["container"].lstrip(RESERVED).rpartition(RESERVED)
    name = f"{short_account(move['account'])}/{bucket}" + (f" ({kind})" if kind else "")
    text = f"Moving:   {name} from {move['source']} to {move['target']}"
    text += f", {move['objects_left']} objects and {describe_size(move['bytes_left'])} left"
    text += f"; retrying {with_short_accounts(move['problem'])}" if move["problem"] else ""
    return text if text.isprintable() else repr(text)[1:-1]


def _upgrade_lines(nodes: Sequence[Mapping[str, Any]]) -> list[str]:
    left = {node["name"]: node["upgrade"] for node in nodes if node.get("upgrade")}
    work = " and ".join(dict.fromkeys(each for own in left.values() for each in own))
    return [f"Upgrade:  adding {work} on {len(left)} of {len(nodes)} nodes, while the store serves"] if left else []


def _site_lines(site: Mapping[str, Any] | None) -> list[str]:
    return ["Site:     " + "; ".join(site[name] for name in ("text", "recovery_point") if name in site)] if site else []


def _replication_line(lags: Sequence[Mapping[str, Any]]) -> list[str]:
    if not lags:
        return []
    count, size, failed = (
        sum(each[key] for each in lags) for key in ("pending_count", "pending_bytes", "failed_count")
    )
    text = f"Replication: {len({each['bucket'] for each in lags})} bucket(s), {count} changes pending"
    text += f" ({describe_size(size)}, {max(each['behind_s'] for each in lags):.0f} s behind)" if count else ""
    return [text + (f", {failed} failed" if failed else "")]


def _summary_lines(found: Mapping[str, Any], is_verbose: bool) -> list[str]:
    problems = reasons_of(found)
    verdict = [headline(found), *_reason_lines(problems)] if is_verbose else diagnosis_lines(found, problems)
    events = [
        f"Events:   {each['backlog']} queued for {each['target']}" + (", which is failing" if each["error"] else "")
        for each in found.get("event_targets", ())
    ]
    return [
        *verdict,
        *failed_drive_lines(found),
        *change_lines(found),
        *progress_lines(found),
        *inventory_lines(found),
        *verification_lines(found),
        *release_lines(found),
        *policy_lines(found),
        *_upgrade_lines(found.get("nodes", ())),
        *events,
        *_site_lines(found.get("site")),
        *_replication_line(found.get("replicated_buckets", ())),
        *map(_move_line, found.get("bucket_moves", ())),
        *_consistency_lines(found),
    ]


def reasons_of(found: Mapping[str, Any]) -> list[HealthProblem]:
    """Parses the reasons in a JSON report."""
    return [
        HealthProblem(ClusterHealth(each["severity"]), each["what"], each["node"], each["text"])
        for each in found["reasons"]
    ]


def _consistency_lines(found: Mapping[str, Any]) -> list[str]:
    sentences = found.get("consistency", ())
    return [f"  {text}" if index else f"Consistency is {text}" for index, text in enumerate(sentences)]


def _reason_lines(found: Sequence[HealthProblem]) -> list[str]:
    lines = [
        f"  {'At risk' if reason.severity is ClusterHealth.DATA_AT_RISK else 'Degraded'}: {reason.text}"
        for reason in found[:REASONS_SHOWN]
    ]
    if len(found) > REASONS_SHOWN:
        lines.append(f"  … and {len(found) - REASONS_SHOWN} more; --json lists them all")
    return lines


def _seconds(text: str) -> float:
    value = float(text)
    if not 0.1 <= value <= 86_400:
        raise ValueError(text)
    return value


def format_daemon_row(row: Mapping[str, Any], now_s: float) -> dict[str, Any]:
    """Formats a daemon's row for display. A row from another release may lack some fields.

    last: How long ago the last pass began.
    counts: What the daemon did in that pass. For the reaper and the reconciler, this is shown nowhere else.
    """
    started, elapsed, counts = row.get("started"), row.get("elapsed"), row.get("counts")
    found = counts.items() if isinstance(counts, dict) else ()
    return {
        **row,
        **({"state": "resting"} if row.get("resting_until") else {}),
        "last": f"{max(0.0, now_s - started):.0f} s ago" if isinstance(started, int | float) else "never",
        "elapsed": f"{elapsed:.1f} s" if isinstance(elapsed, int | float) else None,
        "failures": row.get("failures"),
        "counts": [f"{name}={count}" for name, count in sorted(found) if count and name != FAILURES],
    }


def table(rows: Sequence[Mapping[str, Any]], columns: Sequence[str] = _COLUMNS) -> list[str]:
    """Formats rows as aligned columns below a heading."""
    cells = [tuple(columns)] + [tuple(_cell(row.get(column)) for column in columns) for row in rows]
    widths = [max(len(line[index]) for line in cells) for index in range(len(columns))]
    return ["  ".join(cell.ljust(width) for cell, width in zip(line, widths, strict=True)).rstrip() for line in cells]


def _cell(value: Any) -> str:
    if isinstance(value, list):
        value = ",".join(map(str, value))
    return "-" if value in (None, "") else str(value)


def _drive_row(node: Mapping[str, Any], drive: Mapping[str, Any]) -> dict[str, Any]:
    row = {"node": node["name"], "state": node["state"], "drive": drive["name"]}
    if drive["problem"]:
        return {**row, "problem": drive["problem"]}
    size, free = drive["size_bytes"], drive["free_bytes"]
    return {
        **row,
        "used": f"{100 * (size - free) / max(size, 1):.0f} %",
        "free": format_bytes(free, True),
        "size": format_bytes(size, True),
        "to move": drive["leaving"] or None,
        "errors": drive.get("errors") or None,
    }
