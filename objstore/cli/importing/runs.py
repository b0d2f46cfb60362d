"""One run of `objstore import`: its state file, and its passes over any kind of source."""

import argparse
import hashlib
import json
import sqlite3
from collections.abc import Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import NamedTuple, Protocol

from objstore.cli.importing.display import ImportDisplay
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.s3 import S3Client
from objstore.client.transfer.workers import Workers
from objstore.core.imported_ids import is_foreign
from objstore.core.version_names import NULL
from objstore.migrate.importing.identities.passes import LEFT_OUT
from objstore.migrate.importing.identities.rehearsal import RehearsedAdmin
from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.minio_admin import MinioAdmin
from objstore.migrate.importing.model import BucketPair
from objstore.migrate.importing.passes import ImportPass
from objstore.migrate.importing.report import ImportCounts, ImportProblem

INCOMPLETE = 3
_MAP = "--version-map records the new ones"
_NEXT_STEP = "Stop the source's clients and add --final to end the import. Lifecycle rules and quotas follow then."
_HAS_IDENTITIES = "has identities"
"""The fact that a pass has begun to copy them. The later ones keep them current, whichever buckets appear."""


class ImportDestination(NamedTuple):
    """The clients of the cluster. A Swift source needs only the account."""

    account: Account
    s3: S3Client | None
    admin: MinioAdmin | None


class SourceReader(Protocol):
    """What differs between the kinds of sources. The methods raise CommandError or Stopped."""

    def address(self) -> str:
        """Returns the text that selects the default state file."""

    def account(self) -> str:
        """Returns the text by which a state file recognizes its source, even at another address."""

    def buckets(self) -> Sequence[tuple[str, str]]:
        """Returns the names in the source and in the destination."""

    def begin(self, new: ImportDestination) -> None:
        """Makes the checks that precede the first pass."""

    def import_identities(self, new: ImportDestination, one_pass: ImportPass) -> int:
        """Imports the identities or says why not, and returns the number of problems."""

    def pairs(
        self, buckets: Sequence[tuple[str, str]], new: ImportDestination, one_pass: ImportPass
    ) -> list[BucketPair]: ...

    def stop(self) -> None:
        """Aborts the reads in progress."""

    def disconnect(self) -> None:
        """Closes the idle connections."""


def check_same_names(arguments: argparse.Namespace) -> None:
    """Raises CommandError if MinIO's identities are to be copied although a bucket is renamed."""
    if arguments.identities == "yes" and any(old != new for old, new in arguments.buckets):
        raise CommandError("--identities yes needs the same bucket names, because policies refer to them", code=USAGE)


def copies_identities(arguments: argparse.Namespace, display: ImportDisplay) -> bool:
    """Returns whether the options ask for the identities, and says so if they are left out only by default."""
    if arguments.buckets and arguments.identities is None:
        display.notice(f"{LEFT_OUT} with single buckets, unless you add --identities yes")
        return False
    return bool(arguments.identities != "no")


def withholds_identities(
    arguments: argparse.Namespace, source: SourceReader, new: ImportDestination, one_pass: ImportPass
) -> bool:
    """Reports a problem, and returns True, if the source's policies would open buckets that the account has already."""
    if arguments.identities is not None or one_pass.journal.fact("", _HAS_IDENTITIES):
        return False
    imported = {name for _, name in source.buckets()}
    if other := next((each.name for each in new.account.containers() if each.name not in imported), ""):
        why = f"their policies could also cover this account's bucket {other}; add --identities yes or no"
        one_pass.observer.problem(ImportProblem("", "identities", "", f"{LEFT_OUT}, because {why}"))
        return True
    one_pass.journal.set_fact("", _HAS_IDENTITIES, "yes")
    return False


class ImportRun:
    """ends_with_losses, hides_outdated: As in ImportPass.
    small_at_once: As in Workers.
    has_retried: A request has failed, so that a reported problem may be a temporary one.
    counts: Those of the last pass.
    """

    def __init__(
        self, arguments: argparse.Namespace, terminal: Terminal, display: ImportDisplay, source: SourceReader
    ) -> None:
        self._arguments, self._terminal, self._display, self._source = arguments, terminal, display, source
        self.ends_with_losses = self.hides_outdated = True
        self.small_at_once = 0
        self.has_retried = False
        self.counts = ImportCounts()

    def run_with_s3(self, s3: S3Client) -> int:
        return self.run(s3.account, s3)

    def run(self, new: Account, new_s3: S3Client | None = None) -> int:
        """Returns the exit code. Raises ClientError or CommandError."""
        stores = f"{self._source.address()} to {new.session.storage_url}"
        path = self._arguments.state or _default_state(stores, self._terminal.environ)
        try:
            with closing(ImportJournal.open(path.expanduser(), is_dry=self._arguments.dry_run)) as journal:
                # The address of a store may change, but the copies of one account must not be compared with another.
                accounts = f"{self._source.account()} to {new.name}"
                if journal.fact("", "accounts") not in ("", accounts):
                    known = journal.fact("", "accounts")
                    raise CommandError(f"{path} belongs to an import from {known}; choose another file", code=USAGE)
                journal.set_fact("", "accounts", accounts)
                admin = (RehearsedAdmin if self._arguments.dry_run else MinioAdmin)(new_s3) if new_s3 else None
                return self._passes(journal, ImportDestination(new, new_s3, admin))
        except sqlite3.Error as error:
            is_locked = getattr(error, "sqlite_errorcode", 0) == sqlite3.SQLITE_BUSY
            reason = "another import is using this file; stop it first" if is_locked else error
            raise CommandError(f"{path}: {reason}", code=FAILED) from None
        except BrokenPipeError:
            raise
        except OSError as error:
            raise CommandError(f"{error.filename or path}: {error.strerror}", code=FAILED) from None
        finally:
            self._display.clear()

    def _passes(self, journal: ImportJournal, new: ImportDestination) -> int:
        arguments, source, session = self._arguments, self._source, new.account.session

        def stop() -> None:
            source.stop()
            session.stop()

        def pause_before_retry(seconds: float) -> None:
            self.has_retried = True
            session.pause(seconds)

        workers = Workers(arguments.parallel, stop, small_at_once=self.small_at_once)
        one_pass = ImportPass(
            journal, workers, self._display, pause_before_retry, arguments.recheck, arguments.final, arguments.dry_run,
            self.ends_with_losses, partial(_id_loss, new.account, arguments.new_times), self.hides_outdated,
        )  # fmt: skip
        buckets = source.buckets()
        source.begin(new)
        while True:
            problems = source.import_identities(new, one_pass)
            counts = self.counts = one_pass.run(source.pairs(buckets, new, one_pass))
            counts.problems += problems
            self.has_retried |= session.retried > 0
            is_plain = not (arguments.final or arguments.follow or arguments.dry_run)
            self._display.pass_done(counts, _NEXT_STEP if is_plain and counts.unchanged + counts.copied else "")
            if arguments.version_map is not None:
                _write_version_map(journal, arguments.version_map.expanduser())
            if not arguments.follow:
                return INCOMPLETE if counts.problems else OK
            # The stores would close these connections during the pause.
            source.disconnect()
            session.close()
            session.pause(arguments.interval)
            try:
                buckets = source.buckets()
            except CommandError as error:
                self._terminal.report_problem(str(error))


def _id_loss(new: Account, has_new_times: bool, version_id: str) -> str:
    """See ImportPass. An id that is a timestamp is kept by every cluster. A cluster may hide its /info."""
    if version_id == NULL:
        return ""
    if has_new_times:
        return f"of --new-times; {_MAP}"
    if is_foreign(version_id) and "swift" in new.info and not new.info["swift"].get("imported_version_ids"):
        return f"the cluster cannot keep such ids; {_MAP}"
    return ""


def _default_state(stores: str, environ: Mapping[str, str]) -> Path:
    home = Path(environ.get("HOME") or Path.home())
    directory = Path(environ.get("XDG_STATE_HOME") or home / ".local" / "state") / "objstore"
    return directory / f"import-{hashlib.sha256(stores.encode()).hexdigest()[:16]}.db"


def _write_version_map(journal: ImportJournal, path: Path) -> None:
    with path.open("w", encoding="utf-8") as file:
        for row in journal.version_ids():
            print(json.dumps(dict(zip(("bucket", "key", "source_id", "id"), row, strict=True))), file=file)
