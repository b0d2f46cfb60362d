"""objstore restore: makes an earlier state of a bucket current, or writes it into another bucket."""

import argparse
import time
from functools import partial

from objstore.admin.buckets import restore
from objstore.cli.login import add_arguments as add_login
from objstore.cli.moments import described, past_time
from objstore.cli.objects.remote import bucket_place, with_account, with_s3
from objstore.cli.objects.restore_plan import CONCURRENCY, add_plan_arguments, bucket_headers, run_plan
from objstore.cli.terminal import USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.s3 import S3Client
from objstore.client.transfer.server_copy import ServerCopier
from objstore.client.transfer.workers import Workers
from objstore.core.snapshots import is_snapshot_name
from objstore.core.undo import ALL

EXAMPLE = """\
example:
  objstore restore s3://photos --to '2h ago'
  objstore restore s3://photos/2026/ --to '2026-12-24 18:00' --into rescued

To resume, run the command again with the same time.
Exit codes: 0 success; 1 some objects failed, lack segments, or were left out because a client has changed them.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("place", type=bucket_place, metavar="s3://BUCKET[/PREFIX]")
    parser.add_argument("--to", required=True, metavar="TIME|SNAPSHOT", help="the wanted state")
    parser.add_argument(
        "--into", type=bucket_place, metavar="s3://BUCKET[/PREFIX]", help="copy that state there instead"
    )
    parser.add_argument("--keep-new", action="store_true", help="keep objects that did not exist then")
    add_plan_arguments(parser)
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if arguments.into is None:
        return with_account(arguments, terminal, lambda account: _restore(account, arguments, terminal))
    if arguments.into.container == arguments.place.container:
        raise CommandError("--into needs another bucket", code=USAGE)
    return with_s3(arguments, terminal, lambda s3: _restore_into(s3, arguments, terminal))


def _restore(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> int:
    where = arguments.place
    state = _wanted_state(account, arguments, terminal)
    changes, objects = (restore.planned_steps(account, where, each, **state) for each in ("", ALL))
    steps = restore.with_missing(account, where.container, changes, objects)
    wanted = (step for step in steps if not arguments.keep_new or step.action != restore.DELETE)
    return run_plan(account, arguments, terminal, wanted, Workers(CONCURRENCY, account.session.stop))


def _restore_into(s3: S3Client, arguments: argparse.Namespace, terminal: Terminal) -> int:
    account, where, into = s3.account, arguments.place, arguments.into
    state = _wanted_state(account, arguments, terminal)
    objects = restore.planned_steps(account, where, ALL, **state)
    workers = Workers(CONCURRENCY, account.session.stop)
    copy = partial(restore.execute_copy, s3, ServerCopier(account, workers), where.container, into)
    return run_plan(account, arguments, terminal, restore.steps_into(account, objects, where, into), workers, copy)


def _wanted_state(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> dict[str, str]:
    """Returns the snapshot or the time that --to names. Shows how it was read."""
    where, text = arguments.place, arguments.to
    bucket_headers(account, where.container)
    if is_snapshot_name(text) and restore.has_snapshot(account, where, text):
        terminal.stderr.write(f"as of the snapshot {text}\n")
        return {"snapshot": text}
    try:
        at = past_time(text)
    except argparse.ArgumentTypeError as error:
        hint = "; the bucket has no such snapshot either" if is_snapshot_name(text) else ""
        raise CommandError(f"--to {error}{hint}", code=USAGE) from None
    terminal.stderr.write(f"as of {described(at, time.time())}, which is --to {at.normal}\n")
    return {"at": at.normal}
