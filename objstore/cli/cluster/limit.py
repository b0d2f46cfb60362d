"""objstore limit ACTION: lists, sets and removes the limits on request rate and bandwidth."""

import argparse
import json
from collections.abc import Iterator, Mapping
from typing import Any

from objstore.admin import rate_limits
from objstore.admin.journal import current_author
from objstore.cli.cluster.arguments import add_cluster, existing_directory
from objstore.cli.cluster.console_login import console_of
from objstore.cli.cluster.status import table
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.strict_json import Fields
from objstore.core.account_names import short_account
from objstore.core.errors import DomainError
from objstore.core.rate_limits import KINDS, RateLimit
from objstore.core.sizes import describe_size, parse_size

EXAMPLE = """\
example:
  objstore limit set --user admin:backup --requests 100 --bandwidth 20M
  objstore limit set --bucket downloads --bandwidth 50M
  objstore limit set --account guests --requests 500
  objstore limit list
  objstore limit remove --user admin:backup

Each node applies a limit separately, to the requests that its proxy receives. A request above a limit gets 503
SlowDown. Transfers in progress are slowed down instead. A user's access keys, sessions and presigned URLs count as the
user.
"""
_Result = Mapping[str, Any]


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=("list", "set", "remove"))
    add_cluster(parser)
    subject = parser.add_mutually_exclusive_group()
    subject.add_argument("--user", metavar="ACCOUNT:USER", help="a user of any kind, or ACCOUNT:role/NAME")
    subject.add_argument("--account", help="all users of an account together, and its temporary URLs")
    subject.add_argument("--bucket", help="all users of a bucket together")
    parser.add_argument("--requests", metavar="N", type=int, help="set: requests per second; 0 means no limit")
    parser.add_argument(
        "--bandwidth", metavar="SIZE", type=_size, help="set: bytes per second, in and out together; 0 means no limit"
    )
    parser.add_argument("--json", action="store_true", help="print one JSON object")


def _size(text: str) -> int:
    try:
        return parse_size(text.removesuffix("/s"))
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    action, given = arguments.action, vars(arguments)
    kind = next((each for each in KINDS if given[each] is not None), None)
    rates = {name: given[name] for name in RateLimit._fields if given[name] is not None}
    if (kind is None) != (action == "list") or bool(rates) != (action == "set"):
        usage = "" if action == "list" else " --user|--account|--bucket NAME"
        usage += " [--requests N] [--bandwidth SIZE], with at least one rate" if action == "set" else ""
        raise CommandError(f"expected: objstore limit {action} --cluster DIR{usage}", code=USAGE)
    try:
        if kind is None:
            result = _list(arguments, terminal)
        else:
            result = _change(arguments, terminal, kind, rates or RateLimit()._asdict())
    except (DomainError, OSError) as error:
        raise CommandError(printable(str(error)), code=FAILED) from None
    for line in [json.dumps(result, indent=2)] if arguments.json else map(printable, _lines(result)):
        terminal.say(line)
    for warning in result.get("warnings", ()):
        terminal.report_problem(printable(f"warning: {warning}"))
    return FAILED if any(node["state"] == "refused" for node in result.get("nodes", ())) else OK


def _list(arguments: argparse.Namespace, terminal: Terminal) -> _Result:
    with console_of(arguments, terminal) as console:
        if console is not None:
            return console.request(Fields.plain, "GET", "limits")
        return rate_limits.list_limits(existing_directory(arguments))


def _change(arguments: argparse.Namespace, terminal: Terminal, kind: str, rates: Mapping[str, int]) -> _Result:
    name = getattr(arguments, kind)
    with console_of(arguments, terminal) as console:
        if console is not None:
            return console.request(Fields.plain, "POST", "limits", fields={"kind": kind, "name": name, **rates})
        directory, author = existing_directory(arguments), current_author(terminal.environ)
        return rate_limits.change_limit(directory, kind, name, rates, author)


def _lines(result: _Result) -> Iterator[str]:
    if "limit" in result:
        row = _shown(result["limit"])
        rates = " and ".join(filter(None, (row["requests"], row["bandwidth"])))
        yield f"the {row['kind']} {row['name']} " + (f"is limited to {rates} on each node" if rates else "has no limit")
        yield from (f"{node['name']}: {node['text']}" for node in result["nodes"] if node["text"])
    elif result["limits"]:
        yield from table([_shown(each) for each in result["limits"]], ("kind", "name", "requests", "bandwidth"))
    else:
        yield "no limits; add one with: objstore limit set"


def _shown(limit: _Result) -> _Result:
    name = short_account(limit["name"]) if limit["kind"] == "bucket" else limit["name"]
    requests = f"{limit['requests']} requests/s" if limit["requests"] else ""
    bandwidth = f"{describe_size(limit['bandwidth'])}/s" if limit["bandwidth"] else ""
    return {**limit, "name": name, "requests": requests, "bandwidth": bandwidth}
