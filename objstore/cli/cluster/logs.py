"""objstore logs: searches and follows the logs of all nodes (admin/cluster_logs.py)."""

import argparse
import json
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from objstore.admin.cluster_logs import cluster_log_page
from objstore.admin.remote.client import ConsoleClient
from objstore.cli.cluster.arguments import add_cluster, existing_directory
from objstore.cli.cluster.console_login import console_of
from objstore.cli.moments import past_time
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.log_search.lines import LEVELS, escaped, time_text
from objstore.cluster.log_search.pages import LINES_MAX, TEXT_MAX, LogPage, LogQuery
from objstore.core.errors import DomainError

EXAMPLE = """\
example:
  objstore logs                                  print the last 100 lines of all nodes
  objstore logs --follow --level warning         then print new warnings and errors until Ctrl-C
  objstore logs --node n2 --process daemons --since 2h
  objstore logs --text report.pdf --since 'yesterday 18:00' --until 'yesterday 19:00'

Rotated files are included, and the cluster need not run. A node that does not respond is named on standard error.
Exit codes: 0 success; 1 no node could be read; 2 no such node or process; 78 no cluster; 130 Ctrl-C.
"""
POLL_S = 0.5
_LAST = 100
_Fetch = Callable[[LogQuery], LogPage]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_cluster(parser)
    add = parser.add_argument_group("conditions").add_argument
    add("--text", type=_text, default="", help="a part of the line in any case, such as a name or a request ID")
    add("--level", type=str.lower, choices=LEVELS, default="", help="this level and the more severe ones")
    add("--node", type=_text, default="", help="one node")
    add("--process", type=_text, default="", metavar="NAME", help="one log, such as proxy, daemons or supervisor")
    add("--since", type=_time, default="", metavar="TIME", help="the earliest time, such as 2h or 'yesterday 18:00'")
    add("--until", type=_time, default="", metavar="TIME", help="the latest time")
    help_ = f"print the N newest lines that match (default: {_LAST}, or {LINES_MAX} with --since)"
    parser.add_argument("-n", "--last", type=_count, metavar="N", help=help_)
    parser.add_argument("-f", "--follow", action="store_true", help="then print new lines until Ctrl-C")
    parser.add_argument("--json", action="store_true", help="print one JSON object per line")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.until and arguments.follow:
        raise CommandError("--until cannot be used with --follow", code=USAGE)
    if arguments.until and arguments.since > arguments.until:
        raise CommandError("--since is later than --until", code=USAGE)
    conditions = {name: getattr(arguments, name) for name in ("text", "level", "node", "process", "since", "until")}
    default_count = LINES_MAX if arguments.since else _LAST
    query = LogQuery(**conditions, last=default_count if arguments.last is None else arguments.last)
    try:
        with console_of(arguments, terminal) as console:
            if console is None:
                return _print(partial(cluster_log_page, existing_directory(arguments)), query, arguments, terminal)
            return _print(partial(_remote_page, console), query, arguments, terminal)
    except DomainError as error:
        raise CommandError(escaped(str(error)), code=FAILED) from None


def _remote_page(console: ConsoleClient, query: LogQuery) -> LogPage:
    return console.request(LogPage.parse, "POST", "log-queries", fields=query.to_json())


def _print(fetch: _Fetch, query: LogQuery, arguments: argparse.Namespace, terminal: Terminal) -> int:
    page = fetch(query)
    _check_names(query, page)
    _print_page(page, LogPage(), arguments.json, terminal)
    if len(page.lines) == LINES_MAX:
        terminal.report_problem(f"these are the last {LINES_MAX} lines; for earlier ones: --until {page.lines[0].time}")
    if not arguments.follow:
        return OK if page.cursors else FAILED
    while True:
        time.sleep(0 if page.has_more else POLL_S)
        previous, page = page, fetch(replace(query, cursors=page.cursors))
        _print_page(page, previous, arguments.json, terminal)


def _check_names(query: LogQuery, page: LogPage) -> None:
    """Refuses a misspelt name, which would look like a log without problems."""
    if page.problems:
        return
    if query.node and query.node not in page.nodes:
        raise CommandError(f"--node {query.node}: expected one of {', '.join(sorted(page.nodes))}", code=USAGE)
    if page.processes and not any(name.startswith(query.process) for name in page.processes):
        known = ", ".join(sorted(page.processes))
        raise CommandError(f"--process {query.process}: no such log has lines; those are {known}", code=USAGE)


def _print_page(page: LogPage, previous: LogPage, is_json: bool, terminal: Terminal) -> None:
    for name in sorted(previous.problems.keys() - page.problems.keys()):
        terminal.report_problem(f"the logs of {name} are included again")
    if page.has_gap:
        terminal.report_problem("some lines may be missing, because their file was deleted before it was read")
    if page.lines:
        texts = (json.dumps(line._asdict(), separators=(",", ":")) if is_json else str(line) for line in page.lines)
        terminal.say("\n".join(texts))
    for name in sorted(page.problems.keys() - previous.problems.keys()):
        terminal.report_problem(f"the logs of {name} are not included: {page.problems[name]}")
    for name, reached in page.unsearched.items():
        terminal.report_problem(f"the search on {name} has reached a limit; for earlier lines: --until {reached}")


def _text(text: str) -> str:
    if len(text) > TEXT_MAX or not text.isprintable():
        raise argparse.ArgumentTypeError(f"{text[:80]!r}: expected at most {TEXT_MAX} printable characters")
    return text


def _time(text: str) -> str:
    return text and time_text(past_time(text).seconds)


def _count(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 9 and int(text) <= LINES_MAX):
        raise argparse.ArgumentTypeError(f"{text[:80]!r}: expected a number from 0 to {LINES_MAX}")
    return int(text)
