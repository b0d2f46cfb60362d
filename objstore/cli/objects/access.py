"""objstore access: shows a user's permissions on a bucket or an object, and the rule that decides each one."""

import argparse
import json

from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.remote import place, printable, with_account
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.location import RemoteLocation

EXAMPLE = """\
example:
  objstore access s3://photos                               show what anonymous clients may do
  objstore access s3://photos family:bob                    show what this user may do
  objstore access s3://photos/2026/cat.jpg family:bob       check one object, which a policy or an ACL may single out
  objstore access s3://photos family:role/backup            show what the sessions of a role may do
  objstore access s3://photos family:bob --account work     check another account (cluster administrators only)

For a bucket, read, write and delete refer to objects that no rule names individually.
Exit codes: 0 success; 1 the permissions could not be determined, or you are not allowed to see them.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("place", type=place, metavar="s3://BUCKET[/KEY]")
    parser.add_argument(
        "whom", nargs="?", default="", metavar="ACCOUNT:USER", help="the user to check (default: an anonymous client)"
    )
    parser.add_argument("--json", action="store_true", help="print one JSON object")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if not arguments.place.container:
        raise CommandError("specify a bucket or an object", code=USAGE)
    return with_account(arguments, terminal, lambda account: _show(account, arguments, terminal))


def _show(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> int:
    where: RemoteLocation = arguments.place
    report = account.access(where.container, where.name, arguments.whom)
    if arguments.json:
        terminal.say(json.dumps(report))
        return OK
    for each in report["rights"]:
        terminal.say(printable(f"{each['right']:6}  {'yes' if each['is_allowed'] else 'no ':3}  {each['text']}"))
    return OK
