"""objstore snapshot: creates, lists, deletes and schedules the snapshots of a versioned bucket."""

import argparse
import json
import time

from objstore.admin.buckets import snapshots
from objstore.cli.login import add_arguments as add_login
from objstore.cli.moments import duration_s
from objstore.cli.objects.remote import bucket_name, printable, with_s3
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal
from objstore.client.s3 import S3Client
from objstore.core.snapshots import SnapshotSchedule, alias_of

EXAMPLE = """\
example:
  objstore snapshot create photos before-upgrade           S3 clients read it as photos--before-upgrade-s3alias
  objstore snapshot schedule photos --every 1h --keep 48
  objstore snapshot delete photos before-upgrade

Exit codes: 0 success; 1 failure.
"""
_ALIAS_LENGTH_MAX = 63
_UNITS_S = {"d": 86_400, "h": 3600, "m": 60, "s": 1}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=tuple(_ACTIONS))
    parser.add_argument("bucket", type=bucket_name, metavar="BUCKET")
    parser.add_argument("name", nargs="?", metavar="NAME", help="the snapshot (default for create: the time)")
    parser.add_argument("--every", type=_seconds, metavar="DURATION", help="the schedule's interval")
    parser.add_argument("--keep", type=int, default=0, metavar="N", help="how many scheduled snapshots to keep")
    parser.add_argument("--keep-for", type=_seconds, default=0, metavar="DURATION", help="how long to keep them")
    parser.add_argument("--off", action="store_true", help="remove the schedule")
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    action, has_schedule = arguments.action, bool(arguments.every or arguments.keep or arguments.keep_for)
    if action == "delete" and not arguments.name:
        raise CommandError("specify the snapshot to delete", code=USAGE)
    if action in ("list", "schedule") and arguments.name:
        raise CommandError(f"{action} takes no name", code=USAGE)
    if action != "schedule" and (has_schedule or arguments.off):
        raise CommandError("--every, --keep, --keep-for and --off belong to the action schedule", code=USAGE)
    if action == "schedule" and (has_schedule if arguments.off else not arguments.every):
        raise CommandError("specify either --every with --keep or --keep-for, or --off", code=USAGE)
    return with_s3(arguments, terminal, lambda s3: _ACTIONS[action](s3, arguments, terminal))


def _create(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    name = arguments.name or time.strftime("at-%Y%m%d-%H%M%S", time.gmtime())
    snapshots.create_snapshot(s3, arguments.bucket, name)
    alias = alias_of(arguments.bucket, name)
    terminal.note(name=name, bucket=alias)
    terminal.say(printable(f"created the snapshot {name}; S3 clients read it as the bucket {alias}"))
    if len(alias) > _ALIAS_LENGTH_MAX:
        terminal.say(f"some clients refuse bucket names of more than {_ALIAS_LENGTH_MAX} characters")
    return OK


def _list(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    listed, schedule = snapshots.read_snapshots(s3, arguments.bucket)
    if arguments.json:
        shown = {"snapshots": [each._asdict() for each in listed], "schedule": schedule and schedule._asdict()}
        terminal.say(json.dumps(shown))
        return OK
    width = max((len(each.name) for each in listed), default=0)
    for each in listed:
        terminal.say(
            printable(f"{each.name:{width}}  {each.created}  {each.bucket if each.is_ready else 'unfinished'}")
        )
    terminal.say(_described(schedule))
    return OK


def _delete(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    snapshots.delete_snapshot(s3, arguments.bucket, arguments.name)
    terminal.say(f"deleted the snapshot {arguments.name}; its versions can now be deleted or expire")
    return OK


def _schedule(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    schedule = None if arguments.off else SnapshotSchedule(arguments.every, arguments.keep, arguments.keep_for)
    snapshots.write_schedule(s3, arguments.bucket, schedule)
    terminal.say(_described(schedule))
    return OK


_ACTIONS = {"create": _create, "list": _list, "delete": _delete, "schedule": _schedule}


def _described(schedule: SnapshotSchedule | None) -> str:
    if schedule is None:
        return "schedule: none"
    count = f" the last {schedule.keep_count}" if schedule.keep_count else " each"
    period = f" for {_duration(schedule.keep_s)}" if schedule.keep_s else ""
    return f"schedule: every {_duration(schedule.every_s)}, keeping{count}{period}"


def _duration(seconds: int) -> str:
    return next(f"{seconds // size}{unit}" for unit, size in _UNITS_S.items() if seconds % size == 0)


def _seconds(text: str) -> int:
    seconds = int(duration_s(text.strip().lower()) or 0)
    if not seconds:
        raise argparse.ArgumentTypeError(f"expected a duration such as 30m, 12h or 7d, not {text[:40]!r}")
    return seconds
