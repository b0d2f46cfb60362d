"""The takeover that continues a partial import: it adds the listed items that can be read now."""

import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from objstore.cli.importing.drives import DriveReader
from objstore.cli.importing.runs import ImportDestination
from objstore.cli.minio.copying import TakeoverRun
from objstore.cli.minio.moving import retry_all
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, CommandError
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import scan_servers
from objstore.migrate.importing.drives.continuation import Continuation, ContinuedPair
from objstore.migrate.importing.drives.listed_items import ListedItems
from objstore.migrate.importing.drives.pair import DriveBucketPair
from objstore.migrate.importing.identities.passes import copy_identities
from objstore.migrate.importing.model import BucketPair
from objstore.migrate.importing.passes import ImportPass
from objstore.migrate.importing.report import ImportProblem
from objstore.migrate.importing.stored_keys import stored_keys
from objstore.migrate.importing.takeover_files import COMPLETE, VARIABLE
from objstore.runtime.config.cluster import load_cluster

_RECLAIM_AGE_S = 604_800.0
_IS_ADDED = "added by the continuation"
_WITHOUT = f"start without {VARIABLE}=continue to serve what has been imported"


def continue_import(run: TakeoverRun) -> None:
    """Raises CommandError."""
    files = run.files
    if files.is_retry_due:
        retry_all(replace(run))  # Its display has problems of its own.
    if files.result == COMPLETE:
        return
    try:
        listed = ListedItems(files.losses(), printable)
    except OSError as error:
        raise CommandError(f"{error.filename}: {error.strerror}; {_WITHOUT}", code=FAILED) from None
    run.display.notice(f"trying the {len(listed.lines)} item(s) again that were not imported")
    arguments = run.arguments(files.continued_journal)
    try:
        opened = DriveReader.open(arguments, run.display, files.named, run.root_user, may_be_moved=True)
        with run.cluster(), stored_keys(load_cluster(run.directory.etc)) as stored:
            is_recent = time.time() - files.ended_ns / 1e9 < _reclaim_age_s(run.directory)
            continuation = Continuation(listed, stored, run.display.problem, is_recent)
            reader = _ContinuedReader(opened, run.root_user, continuation)
            with run.display.without_results():  # A pass counts only the items that it was allowed to try.
                run.run_passes(reader)
    except CommandError as error:
        raise CommandError(*error.lines, _WITHOUT, code=error.code) from None
    left = listed.lines | run.display.problem_lines
    files.end(list(left))
    files.end_continuation()
    run.display.notice(f"{len(left)} item(s) are still not imported" if left else "all items have been imported")


class _ContinuedReader(DriveReader):
    def __init__(self, opened: DriveReader, root: str, continuation: Continuation) -> None:
        super().__init__(opened.arguments, opened.display, opened.volume, root)
        self.continuation = continuation

    def begin(self, new: ImportDestination) -> None:
        """A survey would report items that are not listed."""

    def import_identities(self, new: ImportDestination, one_pass: ImportPass) -> int:
        assert new.s3 is not None and new.admin is not None
        listed = self.continuation.listed
        if not listed.has_identities:
            return 0
        return copy_identities(self.identities, new.s3.credentials.secret, new.admin, one_pass, listed.take_identity)

    def pairs(
        self, buckets: Sequence[tuple[str, str]], new: ImportDestination, one_pass: ImportPass
    ) -> list[BucketPair]:
        continuation, found = self.continuation, list[BucketPair]()
        for names in buckets:
            name = names[1]
            if continuation.listed.take_bucket(name):
                if not one_pass.journal.fact(name, _IS_ADDED):
                    exists = new.account.head(f"/{name}") is not None
                    if obstacle := continuation.obstacle_to_bucket(new.account.name, name, exists=exists):
                        continuation.report(ImportProblem(name, "", "", obstacle))
                        continue
                    one_pass.journal.set_fact(name, _IS_ADDED, "true")
                found.append(DriveBucketPair(self.stores(new, one_pass), names))
            elif continuation.listed.has_keys_in(name):
                found.append(ContinuedPair(self.stores(new, one_pass), names, continuation))
        return found


def _reclaim_age_s(directory: ClusterDirectory) -> float:
    """Returns how long the listings certainly remember a deletion."""
    ages = [_RECLAIM_AGE_S]
    for ini in (server.ini for server in scan_servers(directory) if server.role == "container-server"):
        for section in ini.sections:
            with suppress(KeyError, ValueError):
                ages.append(float(ini.pairs(section)["reclaim_age"]))
    return min(ages)
