"""objstore import SOURCE [BUCKET...]: copies buckets from another S3 or Swift store."""

from __future__ import annotations

import argparse
import hashlib
import json
import sqlite3
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import TypeVar

from objstore.admin.importing.identities.passes import LEFT_OUT, import_identities
from objstore.admin.importing.identities.rehearsal import RehearsedAdmin
from objstore.admin.importing.journal import ImportJournal
from objstore.admin.importing.minio_admin import MinioAdmin, is_minio
from objstore.admin.importing.model import BucketPair
from objstore.admin.importing.passes import ImportPass
from objstore.admin.importing.s3.bucket import protections_of
from objstore.admin.importing.s3.minio import MinioSource
from objstore.admin.importing.s3.pair import S3BucketPair
from objstore.admin.importing.swift import SwiftContainerPair
from objstore.cli.importing.display import ImportDisplay
from objstore.cli.importing.source import ImportSource, source_of
from objstore.cli.login import add_arguments as add_login
from objstore.cli.login import environment
from objstore.cli.objects.remote import bucket_name, printable, with_account, with_s3
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.client.account import Account
from objstore.client.connections import TlsTrust
from objstore.client.errors import ClientError, Stopped
from objstore.client.login import PasswordV1
from objstore.client.s3 import S3Client, S3Credentials
from objstore.client.session import Session
from objstore.client.transfer.workers import Workers
from objstore.copying.s3.listing import bucket_names

EXAMPLE = """\
sources:
  mc:ALIAS           an alias of mc
  aws:PROFILE        a profile in ~/.aws
  https://HOST       an S3 endpoint, with OBJSTORE_SOURCE_ACCESS_KEY and OBJSTORE_SOURCE_SECRET_KEY (or ..._FILE)
  swift:AUTH_URL     a Swift account, with OBJSTORE_SOURCE_USER and OBJSTORE_SOURCE_KEY (or ..._FILE)
  swift:             a Swift account, with Keystone's variables as OBJSTORE_SOURCE_OS_AUTH_URL and so on

example:
  objstore import mc:old --dry-run        show how much there is to copy, and what would be refused
  objstore import mc:old                  copy all buckets and users; run it again to resume or to copy changes
  objstore import mc:old photos --follow  keep copying the changes of one bucket until Ctrl-C
  objstore import mc:old --final          after the source's clients have stopped: copy the rest and end the import

Exit codes: 0 everything was copied; 1 the import could not run; 2 usage error; 3 something was not copied.
"""
INCOMPLETE = 3
_T = TypeVar("_T")
_NEXT_STEP = "Stop the source's clients and add --final to end the import. Lifecycle rules and quotas follow then."
_UNKNOWN_KEY = "the source does not know the access key"
_SEGMENTS = ("_segments", "+segments")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("source", metavar="SOURCE", help="the store to copy from; see below")
    add("buckets", nargs="*", type=_names, metavar="BUCKET[=NEW]", help="the buckets to copy (default: all)")
    mode = parser.add_mutually_exclusive_group().add_argument
    mode("--dry-run", action="store_true", help="report what would be copied and refused, and change nothing")
    mode("--follow", action="store_true", help="repeat the pass until Ctrl-C")
    mode("--final", action="store_true", help="recheck everything, copy lifecycle rules and quotas, and end the import")
    add("--interval", type=partial(_number, 86_400), default=30, metavar="SECONDS", help="the pause of --follow (30)")
    add("--recheck", action="store_true", help="also compare tags, ACLs and locks, with a request for each version")
    add("--parallel", type=partial(_number, 64), default=8, metavar="N", help="the number of parallel transfers (8)")
    add("--new-times", action="store_true", help="give the copies the current time instead of the source's")
    add("--identities", choices=("yes", "no"), help="copy MinIO's users and keys (default: unless BUCKET is given)")
    add("--hidden-keys", type=Path, metavar="FILE", help="look up these BUCKET/KEY lines if MinIO does not list them")
    add("--state", type=Path, metavar="FILE", help="the import's state (default: in ~/.local/state/objstore)")
    add("--version-map", type=Path, metavar="FILE", help="write the old and the new id of each version to this file")
    add("--source-cacert", metavar="FILE", default="", help="trust the certificates in this PEM file for the source")
    add("--source-insecure", action="store_true", help="do not verify the source's certificate")
    add("--json", action="store_true", help="print one JSON object for each event")
    add_login(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    source = source_of(arguments.source, environment(terminal))
    targets = [new for _, new in dict.fromkeys(arguments.buckets)]
    if len(set(targets)) < len(targets):
        raise CommandError("two buckets cannot be imported into the same bucket", code=USAGE)
    if source.credentials is None and any(old != new for old, new in arguments.buckets):
        raise CommandError("a Swift container keeps its name, because manifests and symlinks refer to it", code=USAGE)
    if arguments.identities == "yes" and any(old != new for old, new in arguments.buckets):
        raise CommandError("--identities yes needs the same bucket names, because policies refer to them", code=USAGE)
    with closing(Session(source.login, TlsTrust(arguments.source_cacert, arguments.source_insecure))) as session:
        command = _Import(arguments, terminal, source, Account(session))
        if source.credentials is None:
            return with_account(arguments, terminal, command.run)
        return with_s3(arguments, terminal, lambda s3: command.run(s3.account, s3))


class _Import:
    def __init__(self, arguments: argparse.Namespace, terminal: Terminal, source: ImportSource, old: Account) -> None:
        self._arguments, self._terminal, self._old = arguments, terminal, old
        self._old_s3 = None
        if source.credentials is not None:
            self._old_s3 = S3Client(old, [source.credentials], source.region, no_key=_UNKNOWN_KEY)
        self._display = ImportDisplay(terminal, is_json=arguments.json, is_dry=arguments.dry_run)

    def run(self, new: Account, new_s3: S3Client | None = None) -> int:
        """Raises ClientError or CommandError."""
        stores = f"{self._from_source(lambda: self._old.session.storage_url)} to {new.session.storage_url}"
        path = self._arguments.state or _default_state(stores, self._terminal.environ)
        try:
            with closing(ImportJournal.open(path.expanduser(), is_dry=self._arguments.dry_run)) as journal:
                # The address of a store may change, but the copies of one account must not be compared with another.
                accounts = f"{'S3' if new_s3 else self._old.name} to {new.name}"
                if journal.fact("", "accounts") not in ("", accounts):
                    known = journal.fact("", "accounts")
                    raise CommandError(f"{path} belongs to an import from {known}; choose another file", code=USAGE)
                journal.set_fact("", "accounts", accounts)
                return self._passes(journal, new, new_s3)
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

    def _passes(self, journal: ImportJournal, new: Account, new_s3: S3Client | None) -> int:
        arguments = self._arguments

        def stop() -> None:
            self._old.session.stop()
            new.session.stop()

        workers = Workers(arguments.parallel, stop)
        one_pass = ImportPass(
            journal, workers, self._display, new.session.pause, arguments.recheck, arguments.final, arguments.dry_run
        )

        def pair(names: tuple[str, str]) -> BucketPair:
            keeps_times = not arguments.new_times
            if self._old_s3 is None or new_s3 is None:
                return SwiftContainerPair(
                    self._old,
                    new,
                    names[0],
                    journal,
                    workers,
                    keeps_times=keeps_times,
                    s3_protections=self._s3_protections,
                    rehearsed={name for name, _ in buckets} if arguments.dry_run else None,
                )
            return S3BucketPair(
                self._old_s3,
                new_s3,
                names,
                journal,
                workers,
                keeps_times=keeps_times,
                is_dry=arguments.dry_run,
                minio=minio,
            )

        buckets = self._from_source(self._buckets)
        minio = self._minio(new_s3)
        while True:
            problems = self._identities(minio, one_pass)
            counts = one_pass.run([pair(names) for names in buckets])
            counts.problems += problems
            is_plain = not (arguments.final or arguments.follow or arguments.dry_run)
            self._display.pass_done(counts, _NEXT_STEP if is_plain and counts.unchanged + counts.copied else "")
            if arguments.version_map is not None:
                _write_version_map(journal, arguments.version_map.expanduser())
            if not arguments.follow:
                return INCOMPLETE if counts.problems else OK
            # The stores would close these connections during the pause.
            self._old.session.close()
            new.session.close()
            new.session.pause(arguments.interval)
            try:
                buckets = self._from_source(self._buckets)
            except CommandError as error:
                self._terminal.report_problem(str(error))

    def _minio(self, new_s3: S3Client | None) -> MinioSource | None:
        if self._old_s3 is None or new_s3 is None or not self._from_source(partial(is_minio, self._old_s3)):
            if self._arguments.hidden_keys or self._arguments.identities == "yes":
                raise CommandError("--identities yes and --hidden-keys need MinIO as the source", code=USAGE)
            return None
        destination = RehearsedAdmin(new_s3) if self._arguments.dry_run else MinioAdmin(new_s3)
        key_file = self._arguments.hidden_keys and self._arguments.hidden_keys.expanduser()
        if key_file:
            key_file.open().close()  # A missing file is reported before anything is copied.
        return MinioSource(MinioAdmin(self._old_s3), destination, self._display.notice, key_file)

    def _identities(self, minio: MinioSource | None, one_pass: ImportPass) -> int:
        """Imports the identities or says why not, and returns the number of problems."""
        choice = self._arguments.identities
        if choice == "no":
            return 0
        if minio is None:
            self._display.notice(f"{LEFT_OUT}, because only MinIO shows them with their secrets")
        elif self._arguments.buckets and choice is None:
            self._display.notice(f"{LEFT_OUT} with single buckets, unless you add --identities yes")
        else:
            return import_identities(minio.admin, minio.destination, one_pass, is_required=choice == "yes")
        return 0

    def _s3_protections(self, container: str) -> list[str]:
        """Asks a Swift source that also serves S3. The name and the key of a built-in user are an S3 key pair."""
        login = self._old.session.login
        if not (isinstance(login, PasswordV1) and len(login.user.split()) == 1 and "s3api" in self._old.info):
            return []
        s3 = S3Client(self._old, [S3Credentials(login.user, login.key)], no_key=_UNKNOWN_KEY)
        try:
            return protections_of(s3, container)
        except ClientError as error:
            if str(error) != _UNKNOWN_KEY:
                raise
            return []

    def _buckets(self) -> Sequence[tuple[str, str]]:
        """Returns the names in the source and in the destination."""
        named = list(dict.fromkeys(self._arguments.buckets))
        if self._old_s3 is not None:
            return named or [(name, name) for name in bucket_names(self._old_s3)]
        if named:
            companions = [name + suffix for name, _ in named for suffix in _SEGMENTS]
            names = [name for name in companions if self._old.head(f"/{name}") is not None] + [old for old, _ in named]
        else:
            names = [entry.name for entry in self._old.containers()]
        return [(name, name) for name in sorted(set(names), key=lambda name: (not name.endswith(_SEGMENTS), name))]

    def _from_source(self, read: Callable[[], _T]) -> _T:
        try:
            return read()
        except Stopped:
            raise
        except ClientError as error:
            text = f"cannot read from {self._arguments.source}: {str(error).removeprefix(': ')}"
            raise CommandError(printable(text), code=FAILED) from None


def _default_state(stores: str, environ: Mapping[str, str]) -> Path:
    home = Path(environ.get("HOME") or Path.home())
    directory = Path(environ.get("XDG_STATE_HOME") or home / ".local" / "state") / "objstore"
    return directory / f"import-{hashlib.sha256(stores.encode()).hexdigest()[:16]}.db"


def _write_version_map(journal: ImportJournal, path: Path) -> None:
    with path.open("w", encoding="utf-8") as file:
        for row in journal.version_ids():
            print(json.dumps(dict(zip(("bucket", "key", "source_id", "id"), row, strict=True))), file=file)


def _names(text: str) -> tuple[str, str]:
    old, _, new = text.partition("=")
    return bucket_name(old), bucket_name(new or old)


def _number(most: int, text: str) -> int:
    if not (text.strip().isdecimal() and 1 <= int(text) <= most):
        raise argparse.ArgumentTypeError(f"{text!r}: expected a whole number from 1 to {most}")
    return int(text)
