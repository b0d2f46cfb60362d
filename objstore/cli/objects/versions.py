"""objstore versions: lists the versions of an object, and can make an earlier version the current one."""

import argparse
import json

from objstore.admin.buckets.restore import PRIVATE
from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.remote import format_size, not_found_message, place, printable, with_account
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.location import RemoteLocation
from objstore.core.http.headers import is_true
from objstore.core.undo import MADE_PRIVATE, RESTORE

EXAMPLE = """\
example:
  objstore versions s3://photos/2026/cat.jpg                            list the versions and their IDs, newest first
  objstore versions s3://photos/2026/cat.jpg --restore 1797881844.87842
  objstore bucket set photos --versioning                               enable versioning on a bucket

Exit codes: 0 success; 1 no such object or version, or the request was refused.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("place", type=place, metavar="s3://BUCKET/KEY")
    parser.add_argument("--restore", metavar="ID", help="add this version again as the current one")
    parser.add_argument("--json", action="store_true", help="print one JSON list")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if not arguments.place.name:
        raise CommandError("versions needs s3://BUCKET/KEY", code=USAGE)
    return with_account(arguments, terminal, lambda account: _versions(account, arguments, terminal))


def _versions(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> int:
    where: RemoteLocation = arguments.place
    if arguments.restore is not None:
        # While versioning is suspended, no version is added, and the old one itself becomes current.
        is_enabled = is_true((account.head(f"/{where.container}") or {}).get("x-versions-enabled"))
        query = {"version-id": arguments.restore} | ({RESTORE: ""} if is_enabled else {})
        if MADE_PRIVATE in account.put(where.path, query=query).headers:
            terminal.report_problem(printable(f"{where.name}: {PRIVATE}"))
    found = account.versions(where.container, where.name)
    if not found:
        raise CommandError(not_found_message(where), code=FAILED)
    if arguments.json:
        terminal.say(json.dumps(found))
        return OK
    for each in found:
        size = format_size(int(each["bytes"]), True)
        current = "  current" if each.get("is_latest") else ""
        terminal.say(printable(f"{each['version_id']:>16}  {each['last_modified'][:19]}  {size:>6}{current}"))
    return OK
