"""objstore usage: shows the requests, the transferred bytes and the stored bytes of each bucket and user."""

import argparse
import json
from collections.abc import Iterator, Mapping
from typing import Any

from objstore.admin.usage import cluster_usage
from objstore.cli.cluster.arguments import add_cluster, existing_directory
from objstore.cli.cluster.console_login import console_of
from objstore.cli.cluster.status import table
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cluster.strict_json import Fields
from objstore.core.account_names import short_account
from objstore.core.errors import DomainError
from objstore.core.sizes import describe_size
from objstore.core.usage import DEFAULT_PERIOD, PERIODS

EXAMPLE = """\
example:
  objstore usage                                                 buckets and users, with the requests of 30 days
  objstore usage --by user --period last-month --json
  objstore usage --cluster https://node1:8081 --as admin:owner   through the console

Days are in UTC. Requests appear after a few seconds, and stored sizes after about half a minute. A user's stored bytes
are those of the buckets that the user created. A bucket without a recorded creator counts under its account's name.
"""
_SIZES = {"received": "received_bytes", "sent": "sent_bytes", "stored": "stored_bytes"}
_KINDS = {"bucket": "buckets", "user": "users", "class": "classes"}
_COLUMNS = ("stored", "objects", "requests", "throttled", "received", "sent")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_cluster(parser)
    parser.add_argument("--by", choices=_KINDS, help="show only buckets, only users, or only storage classes")
    parser.add_argument(
        "--period",
        choices=PERIODS,
        default=DEFAULT_PERIOD,
        help=f"the days to count (default: {DEFAULT_PERIOD})",
    )
    parser.add_argument("--json", action="store_true", help="print one JSON object")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    try:
        with console_of(arguments, terminal) as console:
            if console is None:
                report = cluster_usage(existing_directory(arguments), arguments.period)
            else:
                report = console.request(Fields.plain, "GET", "usage", arguments.period)
    except (DomainError, OSError) as error:
        raise CommandError(printable(str(error)), code=FAILED) from None
    if arguments.by:
        others = set(_KINDS.values()) - {_KINDS[arguments.by]}
        report = {key: value for key, value in report.items() if key not in others}
    for line in [json.dumps(report, indent=2)] if arguments.json else map(printable, _lines(report)):
        terminal.say(line)
    return OK


def _lines(report: Mapping[str, Any]) -> Iterator[str]:
    yield f"requests from {report['first_day']} to {report['last_day']} (UTC)"
    for kind, more in (("bucket", ("creator",)), ("user", ())):
        if f"{kind}s" in report:
            rows = [
                row
                | {kind: short_account(row["name"])}
                | {name: describe_size(row[key]) for name, key in _SIZES.items()}
                for row in report[f"{kind}s"]
            ]
            yield ""
            yield from table(rows, (kind, *_COLUMNS, *more)) if rows else [f"no {kind}s"]
    if len(classes := report.get("classes", ())) > 1 or not report.keys() & {"buckets", "users"}:
        rows = [
            {"class": row["name"], "policy": row["policy"] or "-", "stored": describe_size(row["stored_bytes"])}
            for row in classes
        ]
        yield from ("", *(table(rows, ("class", "policy", "stored")) if rows else ["no classes"]))
    if report["notes"]:
        yield from ("", *report["notes"])
