"""objstore rm: deletes objects, everything below a prefix, or a whole bucket."""

import argparse
import json
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field

from objstore.cli.login import add_arguments as add_login
from objstore.cli.objects.progress import ProgressLines
from objstore.cli.objects.remote import place, printable, with_account
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.account import Account, ListingEntry
from objstore.client.errors import RequestRefused
from objstore.client.location import RemoteLocation, for_programs
from objstore.client.removal_check import check_removal
from objstore.client.s3 import S3Refused
from objstore.client.transfer.object_info import container_headers
from objstore.client.transfer.removal import Removed, Remover, remove_container
from objstore.client.transfer.workers import JobStatus, TransferJob, TransferProgress, Workers

EXAMPLE = """\
example:
  objstore rm s3://photos/2026/cat.jpg            delete one object, including the segments of a large object
  objstore rm -r s3://photos/2026                 delete everything below photos/2026/, after confirmation
  objstore rm -r --yes s3://photos                delete a bucket and its contents

With -r, nothing is deleted if a part would be refused. A bucket that keeps versions needs bucket remove --force.
Segments are kept with --keep-segments, and in a versioned bucket, because old versions may still be read.
Exit codes: 0 everything was deleted; 1 some objects could not be deleted, or nothing was found.
"""
_CONCURRENCY = 4
_ERRORS_SHOWN = 100


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("places", type=place, nargs="+", metavar="s3://BUCKET[/KEY]")
    parser.add_argument("-r", "--recursive", action="store_true", help="delete everything below KEY, or a whole bucket")
    parser.add_argument("-y", "--yes", action="store_true", help="do not prompt for confirmation")
    parser.add_argument("--keep-segments", action="store_true", help="delete only the manifests of large objects")
    parser.add_argument("--json", action="store_true", help="print the result as one JSON object")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    for where in arguments.places:
        if not where.container:
            raise CommandError("rm needs a bucket, or an object in one", code=USAGE)
        if where.is_directory and not arguments.recursive:
            raise CommandError(f"{where}: use -r to delete it with all its contents", code=USAGE)
    return with_account(arguments, terminal, lambda account: _remove_all(account, arguments, terminal))


Errors = list[tuple[str, str]]


@dataclass
class _Tally:
    """The number of deleted objects, and a (name, reason) pair for each that could not be deleted."""

    deleted: int = 0
    errors: Errors = field(default_factory=list)

    def add(self, deleted: int, errors: Iterable[tuple[str, str]]) -> None:
        self.deleted += deleted
        self.errors += errors


def _remove_all(account: Account, arguments: argparse.Namespace, terminal: Terminal) -> int:
    tally = _Tally()
    try:
        if arguments.recursive:
            _remove_trees(account, arguments, terminal, tally)
        else:
            for where in arguments.places:
                _remove_object(account, where, arguments, tally)
    except BaseException:
        if tally.deleted or tally.errors:
            _report(tally, arguments, terminal)
        raise
    _report(tally, arguments, terminal)
    return FAILED if tally.errors else OK


def _report(tally: _Tally, arguments: argparse.Namespace, terminal: Terminal) -> None:
    deleted, errors = tally.deleted, tally.errors
    if arguments.json:
        terminal.say(
            json.dumps(
                {"deleted": deleted, "errors": [{"place": for_programs(name), "why": why} for name, why in errors]}
            )
        )
    else:
        terminal.say(f"{deleted} deleted" + (f", {len(errors)} failed" if errors else ""))
    for name, why in errors[:_ERRORS_SHOWN]:
        terminal.report_problem(printable(f"{name}: {why}"))
    if len(errors) > _ERRORS_SHOWN:
        terminal.report_problem(f"and {len(errors) - _ERRORS_SHOWN} more; --json lists them all")


def _remover(account: Account, where: RemoteLocation, arguments: argparse.Namespace, tally: _Tally) -> Remover | None:
    container = container_headers(account, where.container, where.name)
    if container is None:
        tally.add(0, [(str(where), "no such bucket")])
        return None
    return Remover(account, container, keeps_segments=arguments.keep_segments)


def _remove_object(account: Account, where: RemoteLocation, arguments: argparse.Namespace, tally: _Tally) -> None:
    if (remover := _remover(account, where, arguments, tally)) is None:
        return
    try:
        removed = remover.one(where) or Removed(0, ((str(where), "no such object"),))
    except RequestRefused as error:
        removed = Removed(0, ((str(where), str(error)),))
    tally.add(removed.count, removed.errors)


def _remove_trees(account: Account, arguments: argparse.Namespace, terminal: Terminal, tally: _Tally) -> None:
    """Confirms and checks all places before it deletes the first."""
    trees, is_refused = [], False
    for where in arguments.places:
        if (remover := _remover(account, where, arguments, tally)) is None:
            continue
        first = next(_rows(account, where), None)
        if first is None and where.name:
            tally.add(0, [(str(where), "no such object or folder")])
            continue
        if not arguments.yes:
            _confirm(where, terminal)
        if refusal := _refusal(account, where, first, with_segments=not arguments.keep_segments):
            tally.add(0, [(str(where), refusal)])
            is_refused = True
        trees.append((where, remover))
    removed_buckets = set[str]()
    for where, remover in () if is_refused else trees:
        if where.container in removed_buckets:
            continue
        earlier_errors = len(tally.errors)
        _run(account, remover.jobs(where.container, _rows(account, where)), terminal, tally)
        if not where.name and len(tally.errors) == earlier_errors:
            remove_container(account, where.container)
            removed_buckets.add(where.container)
            if _remove_if_empty(account, where.segments_container):
                removed_buckets.add(where.segments_container)


def _refusal(account: Account, where: RemoteLocation, first: ListingEntry | None, *, with_segments: bool) -> str:
    """Returns why a part of a recursive deletion would be refused, or ""."""
    keys = [where.name] if first is not None and first.name == where.name else []
    try:
        check_removal(account, where.container, where.below, keys=keys, with_segments=with_segments)
    except RequestRefused as error:
        why = str(error).removeprefix(f"{where.container}: ")
        if isinstance(error, S3Refused) and error.code == "BucketNotEmpty":
            why += f"; to delete a bucket with all its versions, use: objstore bucket remove {where.container} --force"
        return why
    return ""


def _remove_if_empty(account: Account, container: str) -> bool:
    """Deletes the segments container of a deleted container, unless it still has objects. Returns whether it did."""
    with suppress(RequestRefused):
        return account.delete(f"/{container}")
    return False


def _run(account: Account, jobs: Iterator[TransferJob], terminal: Terminal, tally: _Tally) -> None:
    progress = TransferProgress()
    lines = ProgressLines(terminal, progress, unit="requests")
    try:
        for done in Workers(_CONCURRENCY, account.session.stop, progress).run(jobs, lines.draw):
            is_unexplained = done.kind is JobStatus.FAILED and not done.failures
            tally.add(done.size_bytes, [(done.source, done.why)] if is_unexplained else done.failures)
    finally:
        lines.clear()


def _rows(account: Account, where: RemoteLocation) -> Iterator[ListingEntry]:
    """Yields the object with this name and all objects below it."""
    if where.name and not where.is_directory:
        yield from (row for row in account.objects(where.container, where.name, limit=1) if row.name == where.name)
    yield from account.objects(where.container, where.below)


def _confirm(where: RemoteLocation, terminal: Terminal) -> None:
    what = printable(str(where))
    if not terminal.is_interactive:
        raise CommandError(f"{what}: cannot prompt without a terminal; add --yes to delete all of it", code=USAGE)
    question = f"delete everything in {what}, and the bucket" if not where.name else f"delete everything below {what}"
    if not terminal.confirm(f"{question}?"):
        raise CommandError("nothing was deleted", code=FAILED)
