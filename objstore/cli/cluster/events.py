"""objstore events ACTION [NAME [URL]]: adds, lists, tests and removes the targets of bucket notifications."""

import argparse
import json
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from objstore.admin import journal
from objstore.admin.event_targets import LocalTargets, TargetChangeRefused, check_target
from objstore.admin.remote.event_targets import RemoteTargets
from objstore.cli.cluster.arguments import add_cluster, directory_of, existing_directory
from objstore.cli.cluster.console_login import console_of
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal, decode_input
from objstore.cluster.event_targets.addresses import TargetAddress
from objstore.cluster.health.rules import duration
from objstore.core.account_names import full_account, short_account
from objstore.core.events.targets import BACKLOG_LIMIT, DROP, REFUSE, EventTarget, is_target_name
from objstore.core.text_files import TextEncodingError, decoded
from objstore.http.wsgi.events import EventQueueError
from objstore.ring.formats.ring_file import RingFileError
from objstore.runtime.disk import presence

EXAMPLE = """\
example:
  objstore events add indexer https://indexer.example.com/s3 --secret-file token.txt
  objstore events add audit kafka://kafka1:9092,kafka2:9092/s3-events
  objstore events add jobs 'amqp://ann@rabbit/?routing_key=jobs' --secret-file -
  objstore events add feed 'redis://redis:6379/0?stream=s3-events'
  objstore events test indexer   send a test message from this node, or from the console's
  objstore events list           the ARNs, backlogs and failures of all targets
  objstore events remove --cluster https://storage.example.com:8090 indexer --as cluster:admin

The cluster must be running. DIR can also be a directory with swift.conf and the rings, such as /etc/swift.
The owners of buckets choose their events with: objstore bucket events
Exit codes: 0 success; 1 failure.
"""
_Targets = LocalTargets | RemoteTargets
_FILE_BYTES_MAX = 64 << 10
_ACTION_OF_OPTION = {
    **dict.fromkeys("url url_file secret_file ca_file account backlog_limit when_full replace".split(), "add"),
    "discard": "remove",
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=_ACTIONS)
    add_cluster(parser)
    parser.add_argument("name", type=_name, nargs="?", metavar="NAME", help="the target's name, which is in its ARN")
    add = parser.add_argument_group("the target, for add").add_argument
    add("url", nargs="?", metavar="URL", help="http[s]://, kafka[s]://, amqp[s]:// or redis[s]://, without a password")
    add("--url-file", metavar="FILE", help="read the URL from this file, if it is a secret itself; - is standard input")
    add("--secret-file", metavar="FILE", help="the webhook's token or the broker's password; - is standard input")
    add("--ca-file", metavar="FILE", help="trust the certificates in this PEM file instead of the system's")
    add("--account", action="append", help="allow only this account, such as photos (may be repeated)")
    add("--backlog-limit", type=_limit, metavar="N", help=f"the most undelivered events (default: {BACKLOG_LIMIT})")
    add("--when-full", choices=(REFUSE, DROP), help="refuse further writes (default), or drop the oldest events")
    add("--replace", action="store_true", help="replace all settings of an existing target, and keep its backlog")
    parser.add_argument("--discard", action="store_true", help="remove: also if undelivered events are lost")
    parser.add_argument("--json", action="store_true", help="print the result as JSON")


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    action = arguments.action
    if (arguments.name is None) != (action == "list"):
        raise CommandError(f"events {action} {'takes no' if action == 'list' else 'needs a'} NAME", code=USAGE)
    for option, wanted in _ACTION_OF_OPTION.items():
        if getattr(arguments, option) and action != wanted:
            shown = "a URL" if option == "url" else f"--{option.replace('_', '-')}"
            raise CommandError(f"{shown} applies only to events {wanted}", code=USAGE)
    try:
        with console_of(arguments, terminal) as console:
            return _ACTIONS[action](
                _local(arguments, terminal) if console is None else RemoteTargets(console), arguments, terminal
            )
    except RingFileError as error:
        raise CommandError(str(error)) from None
    except EventQueueError as error:
        raise CommandError(f"{error} Check that the cluster is running.", code=FAILED) from None
    except TargetChangeRefused as error:
        raise CommandError(str(error), code=FAILED) from None


def _local(arguments: argparse.Namespace, terminal: Terminal) -> LocalTargets:
    root = directory_of(arguments).root
    if presence.exists(root / "swift.conf"):
        return LocalTargets(root)
    directory = existing_directory(arguments)
    return LocalTargets(directory.etc, partial(journal.note, directory, journal.current_author(terminal.environ)))


def _name(text: str) -> str:
    if not is_target_name(text):
        raise argparse.ArgumentTypeError(f"{text[:80]!r}: expected at most 64 letters, digits, _ and -")
    return text


def _limit(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 13 and int(text) > 0):
        raise argparse.ArgumentTypeError(f"{text[:80]!r}: expected a positive number of events")
    return int(text)


def _add(targets: _Targets, arguments: argparse.Namespace, terminal: Terminal) -> int:
    address = _address(arguments, terminal)
    accounts = tuple(full_account(account.strip()) for account in arguments.account or ())
    limits = arguments.backlog_limit or BACKLOG_LIMIT, arguments.when_full or REFUSE
    target = EventTarget(arguments.name, address.kind, "", *limits, accounts)
    try:
        check_target(target)
    except ValueError as error:
        raise CommandError(str(error), code=USAGE) from None
    arn = targets.add(target, address, replaces=arguments.replace)
    terminal.note(arn=arn)
    terminal.say(arn)
    return OK


def _address(arguments: argparse.Namespace, terminal: Terminal) -> TargetAddress:
    if (arguments.url is None) == (arguments.url_file is None):
        raise CommandError("add needs either a URL or --url-file", code=USAGE)
    url, secret, authorities = (
        _read(name, terminal) for name in (arguments.url_file, arguments.secret_file, arguments.ca_file)
    )
    try:
        certificates = x509.load_pem_x509_certificates(authorities.encode()) if authorities else []
    except ValueError:
        raise CommandError(f"{arguments.ca_file}: expected certificates in PEM format", code=USAGE) from None
    authorities = "".join(each.public_bytes(Encoding.PEM).decode() for each in certificates)
    address = TargetAddress(url or arguments.url.strip(), secret, authorities)
    try:
        address.check()
    except ValueError as error:
        raise CommandError(str(error), code=USAGE) from None
    return address


def _read(name: str | None, terminal: Terminal) -> str:
    """Returns the text of a file or of standard input without surrounding white space, or "" if `name` is None."""
    if name is None:
        return ""
    try:
        if name == "-":
            text = decode_input(lambda: (terminal.stdin or sys.stdin).read(_FILE_BYTES_MAX + 1))
        else:
            with Path(name).expanduser().open("rb") as file:
                text = decoded(file.read(_FILE_BYTES_MAX + 1))
    except OSError as error:
        raise CommandError(f"{name}: {error.strerror}", code=USAGE) from None
    except TextEncodingError as error:
        raise CommandError(f"{name}: {error}", code=USAGE) from None
    if not text.strip() or len(text) > _FILE_BYTES_MAX:
        raise CommandError(f"{name}: expected between 1 and {_FILE_BYTES_MAX} bytes of text", code=USAGE)
    return text.strip()


def _list(targets: _Targets, arguments: argparse.Namespace, terminal: Terminal) -> int:
    rows = targets.all()
    if arguments.json:
        terminal.say(json.dumps(rows))
        return OK
    if not rows:
        terminal.say("there are no targets; add one with: objstore events add")
    for row in rows:
        for line in _lines(row):
            terminal.say(printable(line))
    return OK


def _lines(row: Mapping[str, Any]) -> Iterator[str]:
    waited = "" if row["oldest"] is None else f", the oldest for {duration(time.time() - row['oldest'])}"
    yield row["arn"]
    yield f"  address   {row['address']}"
    yield f"  accounts  {', '.join(map(short_account, row['accounts'])) or 'all'}"
    yield f"  backlog   {row['backlog']} of {row['backlog_limit']}{waited}; when full: {row['when_full']}"
    if row["node"] is None:
        yield "  delivery  no node has reported on it recently"
    else:
        yield f"  delivery  by {row['node']}" + (f", failing: {row['error']}" if row["error"] else "")


def _test(targets: _Targets, arguments: argparse.Namespace, terminal: Terminal) -> int:
    targets.test(arguments.name)
    terminal.say(f"{arguments.name} has confirmed the test message")
    return OK


def _remove(targets: _Targets, arguments: argparse.Namespace, terminal: Terminal) -> int:
    count = targets.remove(arguments.name, discards=arguments.discard)
    terminal.say(f"removed the target {arguments.name}; discarded events: {count}")
    return OK


_ACTIONS: dict[str, Callable[[_Targets, argparse.Namespace, Terminal], int]] = {
    "add": _add,
    "list": _list,
    "test": _test,
    "remove": _remove,
}
