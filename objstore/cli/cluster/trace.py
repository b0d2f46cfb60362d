"""objstore trace: follows the requests of all nodes, or searches the recent ones (cluster/activity/)."""

import argparse
import json
import re
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial

from objstore.admin.remote.client import ConsoleClient
from objstore.cli.cluster.arguments import add_cluster, existing_directory
from objstore.cli.cluster.console_login import console_of
from objstore.cli.objects.remote import printable
from objstore.cli.recording import as_owner_of
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.activity.cluster_records import POLL_S, cluster_page
from objstore.cluster.activity.node_records import NodeRecords
from objstore.cluster.activity.pages import RECENT_MAX, RecordPage, RecordQuery
from objstore.core.activity.json_lines import RecordFields
from objstore.core.activity.record import APIS
from objstore.core.activity.selection import RecordFilter
from objstore.core.errors import BadRequest, DomainError

EXAMPLE = """\
example:
  objstore trace                               follow all requests until Ctrl-C
  objstore trace --path photos/2026/ --errors
  objstore trace --user bob --status 403       each line ends with the deciding rule
  objstore trace --slower-than 500ms --json
  objstore trace --last 50 --text report.pdf   search the recent records, and exit

A trace needs no setting. --last finds what happened while the audit log was on or a trace was running.
Exit codes: 0 success; 1 failure, or a node was not searched; 130 Ctrl-C.
"""
_DURATION = re.compile(r"([0-9]{1,6}(?:\.[0-9]{1,6})?)(ms|s)")
_Fetch = Callable[[RecordQuery], RecordPage]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_cluster(parser)
    add = parser.add_argument_group("conditions").add_argument
    add("--path", default="", metavar="BUCKET[/PREFIX]", help="a bucket, or the keys with a prefix in it")
    add("--user", default="", help="a user, with or without the account, or the ID of an access key")
    add("--status", default="", metavar="LIST", help="statuses, in which x is any digit, such as 403,5xx")
    add("--errors", action="store_true", help="only failures")
    add("--slower-than", type=_microseconds, default=0, metavar="TIME", help="a minimum duration, such as 500ms or 2s")
    add("--api", default="", metavar="LIST", help=f"some of {','.join(APIS)}")
    add("--text", default="", help="a part of any field, such as a request ID or an address")
    parser.add_argument("--last", type=_count, metavar="N", help="print the N most recent records instead, and exit")
    parser.add_argument("--json", action="store_true", help="print each record as in the audit log")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    conditions = {name: getattr(arguments, name) for name in ("path", "user", "status", "api", "text")}
    conditions |= {"errors_only": arguments.errors, "min_duration_us": arguments.slower_than}
    try:
        query = RecordQuery(RecordFilter.parse(conditions), recent_count=arguments.last or 0)
    except BadRequest as error:
        raise CommandError(error.reason, code=USAGE) from None
    try:
        with console_of(arguments, terminal) as console:
            if console is not None:
                return _print(partial(_remote_page, console), query, arguments, terminal)
            records = NodeRecords.beside(existing_directory(arguments).etc)
            with as_owner_of(records.swift_dir):
                records.watch()
            return _print(partial(cluster_page, records), query, arguments, terminal)
    except BrokenPipeError:
        raise
    except (DomainError, OSError) as error:
        raise CommandError(printable(str(error)), code=FAILED) from None


def _remote_page(console: ConsoleClient, query: RecordQuery) -> RecordPage:
    return console.request(RecordPage.parse, "POST", "record-queries", fields=query.to_json())


def _print(fetch: _Fetch, query: RecordQuery, arguments: argparse.Namespace, terminal: Terminal) -> int:
    problems: dict[str, str] = {}
    while True:
        page = fetch(query)
        for node in page.problems.keys() - problems.keys():
            terminal.report_problem(printable(f"the requests of {node} are not included: {page.problems[node]}"))
        if page.missed_count:
            terminal.report_problem(f"{page.missed_count} records were skipped, because they arrive too quickly")
        if page.records:
            terminal.say(
                "\n".join(map(partial(json.dumps, separators=(",", ":")) if arguments.json else _line, page.records))
            )
        if arguments.last or not page.cursors:
            return FAILED if page.problems else OK
        time.sleep(0 if page.has_more else POLL_S)
        if not query.cursors:
            terminal.report_problem(printable(f"following the requests of {', '.join(page.cursors)}; stop with Ctrl-C"))
        query, problems = replace(query, cursors=page.cursors), page.problems


def _line(record: RecordFields) -> str:
    words = (
        f"{record['time'][:23]}Z",
        record["node"],
        f"{record['status']:3d}",
        f"{record['duration_us'] / 1000:7.1f} ms",
        f"{record['api']}.{record['action']}",
        "/".join(filter(None, (record["bucket"], record["key"]))),
        record["detail"].removeprefix(record["action"]).strip(),
        f"by {record['user'] or record['access_key'] or 'anonymous'}",
        record["client"] and f"from {record['client']}",
        record["error"],
        record["rule"] and f"({record['rule']})",
    )
    return printable(" ".join(filter(None, words)))


def _microseconds(text: str) -> int:
    found = _DURATION.fullmatch(text)
    if found is None:
        raise argparse.ArgumentTypeError(f"{text[:80]!r}: expected a duration such as 500ms or 2s")
    return int(float(found[1]) * (1e3 if found[2] == "ms" else 1e6))


def _count(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 9 and 1 <= int(text) <= RECENT_MAX):
        raise argparse.ArgumentTypeError(f"{text[:80]!r}: expected a number from 1 to {RECENT_MAX}")
    return int(text)
