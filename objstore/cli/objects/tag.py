"""objstore tag: shows and changes the tags of an object or a bucket. S3 clients see the same tags."""

import argparse
import json
from collections.abc import Mapping

from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.remote import place, printable, with_account
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.location import RemoteLocation

EXAMPLE = """\
example:
  objstore tag s3://photos/2026/cat.jpg                              show the object's tags
  objstore tag s3://photos/2026/cat.jpg project=moon owner=ann       set these tags and keep the others
  objstore tag s3://photos/2026/cat.jpg --remove owner
  objstore tag s3://photos project=moon                              tag the bucket

An object can have 10 tags and a bucket 50. A key can have 128 characters and a value 256.
Exit codes: 0 success; 1 failure.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("place", type=place, metavar="s3://BUCKET[/KEY]")
    parser.add_argument("tags", type=_pair, nargs="*", metavar="KEY=VALUE", help="tags to add or change")
    parser.add_argument(
        "--remove", action="append", default=[], metavar="KEY", help="remove this tag (may be repeated)"
    )
    parser.add_argument("--json", action="store_true", help="print one JSON object")
    add_login(parser)


def _pair(text: str) -> tuple[str, str]:
    key, equals, value = text.partition("=")
    if not key or not equals:
        raise argparse.ArgumentTypeError(f"{text!r}: expected KEY=VALUE")
    return key, value


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if not arguments.place.container:
        raise CommandError("an account has no tags; specify a bucket or an object", code=USAGE)
    return with_account(arguments, terminal, lambda account: _tag(account, arguments, terminal))


def _tag(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> int:
    where: RemoteLocation = arguments.place

    def changed(current: Mapping[str, str]) -> Mapping[str, str]:
        return {key: value for key, value in current.items() if key not in arguments.remove} | dict(arguments.tags)

    tags = account.change_tags(where.container, where.name, changed)
    if arguments.json:
        terminal.say(json.dumps(tags))
        return OK
    for key, value in sorted(tags.items()):
        terminal.say(printable(f"{key}={value}"))
    if not tags:
        terminal.say("no tags")
    return OK
