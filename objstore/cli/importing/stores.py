"""A running S3 or Swift store as the source of an import."""

import argparse
from collections.abc import Callable, Sequence
from functools import partial

from objstore.cli.importing.display import ImportDisplay
from objstore.cli.importing.runs import ImportDestination, check_same_names, copies_identities, withholds_identities
from objstore.cli.importing.source import ImportSource
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, USAGE, CommandError
from objstore.client.account import Account
from objstore.client.copying.s3.listing import bucket_names
from objstore.client.errors import ClientError, Stopped
from objstore.client.login import PasswordV1
from objstore.client.s3 import S3Client, S3Credentials
from objstore.migrate.importing.identities.passes import LEFT_OUT, import_identities
from objstore.migrate.importing.minio_admin import MinioAdmin, is_minio
from objstore.migrate.importing.model import BucketPair
from objstore.migrate.importing.passes import ImportPass
from objstore.migrate.importing.s3.bucket import protections_of
from objstore.migrate.importing.s3.minio import MinioSource
from objstore.migrate.importing.s3.pair import S3BucketPair
from objstore.migrate.importing.source_users import SourceUsers
from objstore.migrate.importing.swift import SwiftContainerPair

_UNKNOWN_KEY = "the source does not know the access key"
_SEGMENTS = ("_segments", "+segments")


class StoreReader:
    """See SourceReader."""

    def __init__(
        self, arguments: argparse.Namespace, display: ImportDisplay, source: ImportSource, old: Account
    ) -> None:
        self._arguments, self._display, self._old = arguments, display, old
        self._old_s3 = None
        if source.credentials is not None:
            self._old_s3 = S3Client(old, [source.credentials], source.region, no_key=_UNKNOWN_KEY)
        self._minio: MinioSource | None = None

    def address(self) -> str:
        return self._from_source(lambda: self._old.session.storage_url)

    def account(self) -> str:
        return "S3" if self._old_s3 else self._old.name

    def buckets(self) -> Sequence[tuple[str, str]]:
        return self._from_source(self._buckets)

    def begin(self, new: ImportDestination) -> None:
        if self._old_s3 is None or new.admin is None or not self._from_source(partial(is_minio, self._old_s3)):
            if self._arguments.hidden_keys:
                raise CommandError("--hidden-keys needs MinIO as the source", code=USAGE)
            return
        check_same_names(self._arguments)
        key_file = self._arguments.hidden_keys and self._arguments.hidden_keys.expanduser()
        if key_file:
            key_file.open().close()  # A missing file is reported before anything is copied.
        self._minio = MinioSource(MinioAdmin(self._old_s3), new.admin, self._display.notice, key_file)

    def import_identities(self, new: ImportDestination, one_pass: ImportPass) -> int:
        choice, minio = self._arguments.identities, self._minio
        if minio is None and choice != "no":
            self._display.notice(f"{LEFT_OUT}, because only MinIO shows them with their secrets")
        if minio is None or not copies_identities(self._arguments, self._display):
            return 0
        if withholds_identities(self._arguments, self, new, one_pass):
            return 1
        return import_identities(minio.admin, minio.destination, one_pass, is_required=choice == "yes")

    def pairs(
        self, buckets: Sequence[tuple[str, str]], new: ImportDestination, one_pass: ImportPass
    ) -> list[BucketPair]:
        keeps_times, journal, workers = not self._arguments.new_times, one_pass.journal, one_pass.workers
        choice = self._arguments.identities
        users = SourceUsers(are_the_same=choice == "yes", notice=self._display.notice if choice == "no" else None)
        if self._old_s3 is None or new.s3 is None:
            rehearsed = {name for name, _ in buckets} if one_pass.is_dry else None
            return [
                SwiftContainerPair(
                    self._old, new.account, name, journal, workers,
                    keeps_times=keeps_times, users=users, s3_protections=self._s3_protections, rehearsed=rehearsed,
                )
                for name, _ in buckets
            ]  # fmt: skip
        return [
            S3BucketPair(
                self._old_s3, new.s3, names, journal, workers,
                keeps_times=keeps_times, is_dry=one_pass.is_dry, minio=self._minio, users=users,
            )
            for names in buckets
        ]  # fmt: skip

    def stop(self) -> None:
        self._old.session.stop()

    def disconnect(self) -> None:
        self._old.session.close()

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
        named = list(dict.fromkeys(self._arguments.buckets))
        if self._old_s3 is not None:
            return named or [(name, name) for name in bucket_names(self._old_s3)]
        if named:
            companions = [name + suffix for name, _ in named for suffix in _SEGMENTS]
            names = [name for name in companions if self._old.head(f"/{name}") is not None] + [old for old, _ in named]
        else:
            names = [entry.name for entry in self._old.containers()]
        return [(name, name) for name in sorted(set(names), key=lambda name: (not name.endswith(_SEGMENTS), name))]

    def _from_source[T](self, read: Callable[[], T]) -> T:
        try:
            return read()
        except Stopped:
            raise
        except ClientError as error:
            text = f"cannot read from {self._arguments.source}: {str(error).removeprefix(': ')}"
            raise CommandError(printable(text), code=FAILED) from None
