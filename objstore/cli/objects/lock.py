"""objstore lock: shows and changes the retention and the legal hold of a version in a bucket with object lock."""

import argparse
import json
import time

from objstore.admin.buckets import object_lock
from objstore.cli.expiry import expiry
from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.remote import place, printable, with_s3
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.s3 import S3Client
from objstore.core.object_lock import COMPLIANCE, GOVERNANCE, OFF, ON, Retention

EXAMPLE = """\
example:
  objstore lock s3://backups/db.dump                             show the retention and the legal hold
  objstore lock s3://backups/db.dump --governance 30d            keep it for 30 days; administrators can override
  objstore lock s3://backups/db.dump --compliance 2031-01-31     keep it until then, without any override
  objstore lock s3://backups/db.dump --hold on                   keep it until --hold off
  objstore lock s3://backups/db.dump --clear --bypass            remove a retention in governance mode

The bucket must have object lock: objstore bucket create backups --lock
WHEN is a duration (12h, 30d, 2w) or a date in UTC. A retention can always be extended.
Exit codes: 0 success; 1 failure.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("place", type=place, metavar="s3://BUCKET/KEY")
    parser.add_argument("--version-id", type=str.strip, metavar="ID", help="a version other than the current one")
    group = parser.add_mutually_exclusive_group()
    group.add_argument("--governance", type=_end_ms, metavar="WHEN", help="retain in governance mode until then")
    group.add_argument("--compliance", type=_end_ms, metavar="WHEN", help="retain in compliance mode until then")
    group.add_argument("--clear", action="store_true", help="remove the retention")
    parser.add_argument("--hold", type=str.lower, choices=("on", "off"), help="place or release a legal hold")
    parser.add_argument("--bypass", action="store_true", help="allow shortening or changing governance retention")
    parser.add_argument("-y", "--yes", action="store_true", help="do not prompt before --compliance")
    parser.add_argument("--json", action="store_true", help="print one JSON object")
    add_login(parser)


def _end_ms(text: str) -> int:
    try:
        return expiry(text.strip(), time.time()) * 1000
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if not arguments.place.name:
        raise CommandError("specify an object; for a bucket, use: objstore bucket set BUCKET --lock", code=USAGE)
    return with_s3(arguments, terminal, lambda s3: _lock(s3, arguments, terminal))


def _lock(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    path, version_id = f"{arguments.place.container}/{arguments.place.name}", arguments.version_id
    ends = {GOVERNANCE: arguments.governance, COMPLIANCE: arguments.compliance}
    retention = next((Retention(mode, until_ms) for mode, until_ms in ends.items() if until_ms), None)
    if retention is not None and retention.mode == COMPLIANCE and terminal.is_interactive and not arguments.yes:
        if not terminal.confirm(printable(f"{path} cannot be deleted by any user before {retention.until}; continue?")):
            raise CommandError("nothing was changed", code=FAILED)
    # The first write selects the version, so that a concurrent upload gets no part of the change.
    if retention is not None or arguments.clear:
        version_id = object_lock.write_retention(s3, path, version_id, retention, bypasses=arguments.bypass)
    if arguments.hold:
        version_id = object_lock.write_hold(s3, path, version_id, ON if arguments.hold == "on" else OFF)
    lock = object_lock.read_lock(s3, path, version_id)
    mode, until = (lock.retention.mode.lower(), lock.retention.until) if lock.retention else (None, None)
    if arguments.json:
        terminal.say(json.dumps({"mode": mode, "retain_until": until, "legal_hold": lock.hold == ON}))
    else:
        terminal.say(f"retention   {f'{mode} until {until}' if mode else 'none'}")
        terminal.say(f"legal hold  {(lock.hold or OFF).lower()}")
    return OK
