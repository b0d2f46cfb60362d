"""objstore trash: lists, restores and permanently deletes what a bucket has kept of deleted and overwritten objects."""

import argparse
import json

from objstore.admin.buckets import restore
from objstore.admin.buckets.trash import emptying_jobs
from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.remote import bucket_place, printable, with_account
from objstore.cli.objects.restore_plan import (
    CONCURRENCY,
    add_plan_arguments,
    bucket_headers,
    confirm,
    run_jobs,
    run_plan,
)
from objstore.cli.terminal import OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.transfer.workers import Workers
from objstore.core.sizes import describe_size
from objstore.core.undo import TRASH

EXAMPLE = """\
example:
  objstore trash list s3://photos
  objstore trash restore s3://photos/2026/cat.jpg     bring back a deleted or overwritten object
  objstore trash restore s3://photos/2026/            bring back the deleted objects of a folder
  objstore trash empty s3://photos                    permanently delete all earlier versions

Turn the trash on with: objstore bucket set photos --trash 7d
Exit codes: 0 success; 1 failure.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=("list", "restore", "empty"))
    parser.add_argument("place", type=bucket_place, metavar="s3://BUCKET[/PREFIX]")
    parser.add_argument("--overwritten", action="store_true", help="restore: also a folder's overwritten objects")
    add_plan_arguments(parser)
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.action != "restore" and (arguments.dry_run or arguments.overwritten):
        raise CommandError("--dry-run and --overwritten apply only to trash restore", code=USAGE)
    return with_account(arguments, terminal, lambda account: _run(account, arguments, terminal))


def _run(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> int:
    where, workers = arguments.place, Workers(CONCURRENCY, account.session.stop)
    bucket_headers(account, where.container)
    steps = restore.planned_steps(account, where, TRASH)
    if arguments.action == "empty":
        confirm(arguments, terminal, printable(f"permanently delete all earlier versions in {where.path[1:]}?"))
        return run_jobs(emptying_jobs(account, where), workers, arguments, terminal, "emptied")
    if arguments.action == "restore":
        wanted = (
            step
            for step in steps
            if step.action == restore.UNDELETE or arguments.overwritten or step.name == where.name
        )
        return run_plan(account, arguments, terminal, wanted, workers)
    for step in steps:
        how = "deleted" if step.action == restore.UNDELETE else "overwritten"
        if arguments.json:
            facts = {"name": step.name, "bytes": step.size_bytes, "version_id": step.version_id, how: step.time}
            terminal.say(json.dumps(facts))
        else:
            when, size = step.time[:19].replace("T", " "), describe_size(step.size_bytes)
            terminal.say(f"{how:11}  {when} UTC  {size:>10}  {printable(step.name)}")
    return OK
