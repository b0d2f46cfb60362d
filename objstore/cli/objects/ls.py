"""objstore ls: lists buckets, or the objects in one bucket, like a directory."""

import argparse
import json
from collections.abc import Iterator

from objstore.cli.login import add_arguments as add_login
from objstore.cli.moments import add_at_option
from objstore.cli.objects.remote import as_of, format_size, not_found_message, place, printable, with_account
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.client.account import Account, ListingEntry
from objstore.client.errors import RequestRefused
from objstore.client.location import RemoteLocation
from objstore.http.status import HTTPStatus

EXAMPLE = """\
example:
  objstore ls                                list the buckets
  objstore ls s3://photos                    list a bucket, grouping names at the first slash
  objstore ls -l photos/2026/                show sizes and times; s3:// is optional
  objstore ls -R s3://photos --json          list all objects, one JSON object per line
  objstore ls s3://photos --prefix 2026-     list only the names with this prefix

Exit codes: 0 success, even if the listing is empty; 1 no such bucket or object, or the request was refused.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("place", type=place, nargs="?", default=RemoteLocation(), metavar="s3://BUCKET[/KEY]")
    parser.add_argument("-l", "--long", action="store_true", help="show size, time and content type before each name")
    parser.add_argument("-h", "--human", action="store_true", help="show sizes with units, such as 1.5K or 20M")
    parser.add_argument(
        "-R", "--recursive", action="store_true", help="list all objects instead of grouping them by the delimiter"
    )
    parser.add_argument("--prefix", help="only names below KEY that start with this prefix")
    parser.add_argument("--delimiter", default="/", help="character at which names are grouped (default: %(default)s)")
    add_at_option(parser)
    parser.add_argument("--json", action="store_true", help="print one JSON object per line")
    parser.add_argument("--help", action="help", help="show this help and exit")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    return with_account(arguments, terminal, lambda account: _run(account, arguments, terminal))


def _run(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> int:
    try:
        return _list(as_of(account, arguments, terminal), arguments, terminal)
    except RequestRefused as error:
        if error.status != HTTPStatus.NOT_FOUND:
            raise
        raise CommandError(not_found_message(RemoteLocation(arguments.place.container)), code=FAILED) from None


def _list(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> int:
    where: RemoteLocation = arguments.place
    is_any = False
    for row in _rows(account, arguments):
        is_any = True
        terminal.stdout.write(_line(row, arguments, is_container=not where.container) + "\n")
    if not is_any and where.name and not where.is_directory:
        raise CommandError(f"{printable(str(where))}: no such object or folder", code=FAILED)
    return OK


def _rows(account: Account, arguments: argparse.Namespace) -> Iterator[ListingEntry]:
    where: RemoteLocation = arguments.place
    delimiter = "" if arguments.recursive else arguments.delimiter
    if not where.container:
        yield from account.containers(arguments.prefix or "")
    elif arguments.prefix is not None or where.is_directory:
        yield from account.objects(where.container, where.below + (arguments.prefix or ""), delimiter)
    else:
        # An exact match sorts first among the names with this prefix.
        yield from (row for row in account.objects(where.container, where.name, limit=1) if row.name == where.name)
        yield from account.objects(where.container, where.below, delimiter)


def _line(row: ListingEntry, arguments: argparse.Namespace, *, is_container: bool) -> str:
    if arguments.json:
        return json.dumps(_to_json(row, is_container))
    name = printable(row.name)
    if not arguments.long:
        return name
    size = format_size(row.size_bytes, arguments.human)
    if row.is_directory:
        return f"{'-':>14}  {'-':19}  {'-':24}  {name}"
    if is_container:
        return f"{size:>14}  {row.count:>12} objects  {name}"
    return f"{size:>14}  {row.last_modified[:19]:19}  {printable(row.content_type):24}  {name}"


def _to_json(row: ListingEntry, is_container: bool) -> dict[str, object]:
    if row.is_directory:
        return {"directory": row.name}
    if is_container:
        return {"name": row.name, "bytes": row.size_bytes, "objects": row.count}
    return {
        "name": row.name,
        "bytes": row.size_bytes,
        "etag": row.etag,
        "content_type": row.content_type,
        "last_modified": row.last_modified,
        "is_large": row.is_manifest,
    }
