"""objstore stat: shows the metadata of an account, a bucket or an object."""

import argparse
import json

from objstore.cli.login import add_arguments as add_login
from objstore.cli.moments import add_at_option
from objstore.cli.objects.remote import as_of, format_size, not_found_message, place, printable, with_account
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.location import RemoteLocation, for_programs
from objstore.client.session import Headers
from objstore.core.account_names import short_account

EXAMPLE = """\
example:
  objstore stat                               show the account's bucket, object and byte counts
  objstore stat s3://photos/2026/cat.jpg      show an object's size, type, ETag and metadata
  objstore stat s3://photos --json            show all response headers

Exit codes: 0 success; 1 not found, or the request was refused.
"""
_SECRET = ("temp-url-key", "x-auth-token", "sync-key")
_SIZES = ("content-length", "x-account-bytes-used", "x-container-bytes-used")
_HIDDEN = frozenset(
    {"date", "connection", "x-trans-id", "x-openstack-request-id", "accept-ranges", "vary", "content-location"}
)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("place", type=place, nargs="?", default=RemoteLocation(), metavar="s3://BUCKET[/KEY]")
    add_at_option(parser)
    parser.add_argument("--json", action="store_true", help="print all headers as one JSON object")
    parser.add_argument("--secrets", action="store_true", help="also show keys, which are hidden by default")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    return with_account(arguments, terminal, lambda account: _stat(account, arguments, terminal))


def _stat(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> int:
    where: RemoteLocation = arguments.place
    if arguments.at is not None and not where.name:
        raise CommandError("--at needs an object; list a bucket with objstore ls --at", code=USAGE)
    headers = as_of(account, arguments, terminal).head(where.path)
    if headers is None:
        raise CommandError(not_found_message(where), code=FAILED)
    if not arguments.secrets:
        headers = {name: value for name, value in headers.items() if not any(secret in name for secret in _SECRET)}
    if arguments.json:
        terminal.say(
            json.dumps({"account": account.name, "place": for_programs(str(where)), "headers": headers}, indent=2)
        )
        return OK
    for line in _lines(account.name, where, headers):
        terminal.say(line)
    return OK


def _label(header: str) -> str:
    """Returns the name of a header without the terms of the Swift API, such as bucket-count."""
    if not header.startswith(("x-account-", "x-container-")):
        return header
    name = header.split("-", 2)[2]
    return name if name.startswith("meta-") else name.replace("container-count", "bucket-count")


def _lines(account: str, where: RemoteLocation, headers: Headers) -> list[str]:
    rows = [("account", short_account(account))]
    if where.container:
        rows.append(("bucket", where.container))
    if where.name:
        rows.append(("object", where.name))
    for name in sorted(set(headers) - _HIDDEN):
        if name == "content-length" and not where.name:
            continue
        value = headers[name]
        if name in _SIZES and value.isdigit() and int(value) >= 1024:
            value = f"{value} ({format_size(int(value), True)})"
        rows.append((_label(name), value))
    width = max(len(name) for name, _ in rows)
    return [printable(f"{name:>{width}}  {value}") for name, value in rows]
