"""The drives of a stopped MinIO as the source of an import."""

import argparse
import os
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import Self

from objstore.cli.environment import secret
from objstore.cli.importing.display import ImportDisplay
from objstore.cli.importing.runs import ImportDestination, copies_identities, withholds_identities
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, USAGE, CommandError
from objstore.client.errors import ClientError
from objstore.core.ellipses import expanded
from objstore.migrate.importing.drives.client import DriveS3
from objstore.migrate.importing.drives.identities import drive_identities
from objstore.migrate.importing.drives.pair import DriveBucketPair, DriveStores
from objstore.migrate.importing.drives.survey import VolumeSurvey
from objstore.migrate.importing.drives.volume import MinioVolume
from objstore.migrate.importing.identities.entries import StoreIdentities
from objstore.migrate.importing.identities.passes import copy_identities
from objstore.migrate.importing.model import BucketPair
from objstore.migrate.importing.passes import ImportPass
from objstore.runtime.disk import presence


def drive_paths(text: str) -> list[Path]:
    """Returns the drives that a source names, or none if it is not a path. Raises CommandError."""
    text = text.strip()
    if presence.is_usable_dir(text):
        names = [text]
    elif text.startswith(("/", ".", "~")):
        try:
            names = [name for word in text.split(",") if word.strip() for name in expanded(word.strip())]
        except ValueError as error:
            raise CommandError(f"{text!r:.200}: {error}", code=USAGE) from None
    else:
        return []
    return list(dict.fromkeys(Path(os.path.abspath(os.path.expanduser(name))) for name in names))


def root_user(environ: Mapping[str, str]) -> str:
    """Returns the name of MinIO's root user, or "". Its service accounts get all rights, so there is no default."""
    return (secret(environ, "MINIO_ROOT_USER") or "").strip()


class DriveReader:
    """See SourceReader."""

    def __init__(self, arguments: argparse.Namespace, display: ImportDisplay, volume: MinioVolume, root: str) -> None:
        self.arguments, self.display, self.volume, self._root = arguments, display, volume, root
        self._s3 = DriveS3(volume)

    @classmethod
    def open(
        cls,
        arguments: argparse.Namespace,
        display: ImportDisplay,
        paths: Sequence[Path],
        root: str,
        *,
        may_be_moved: bool = False,
    ) -> Self:
        """root: The name of MinIO's root user. may_be_moved: As in deployment_on(). Raises CommandError."""
        if arguments.hidden_keys:
            raise CommandError("--hidden-keys applies only to a running MinIO; its drives show all keys", code=USAGE)
        with _reading():
            return cls(arguments, display, MinioVolume.open(paths, display.notice, may_be_moved=may_be_moved), root)

    @cached_property
    def survey(self) -> VolumeSurvey:
        """The first use names whatever cannot be read. Raises CommandError."""
        survey = VolumeSurvey(self._s3, self.display, self.display.foresee)
        if not self.arguments.buckets:
            survey.add_server()
        if copies_identities(self.arguments, self.display):
            survey.add_identities(self.identities)
        survey.add_buckets(self.buckets())
        return survey

    def address(self) -> str:
        return self.account()

    def account(self) -> str:
        return f"the drives of MinIO {self.volume.id}"

    def buckets(self) -> Sequence[tuple[str, str]]:
        with _reading():
            found = self.volume.buckets()
        named = list(dict.fromkeys(self.arguments.buckets))
        for name, _ in named:
            if name not in found:
                raise CommandError(printable(f"the drives have no bucket {name}"), code=FAILED)
        return named or [(name, name) for name in found]

    def begin(self, new: ImportDestination) -> None:
        if self.survey.problems:
            self.display.notice(f"the {self.survey.problems} item(s) above will not be copied")
        self.display.begin("checking" if self.arguments.dry_run else "importing", self.survey.totals)

    def import_identities(self, new: ImportDestination, one_pass: ImportPass) -> int:
        assert new.s3 is not None and new.admin is not None
        if not copies_identities(self.arguments, self.display):
            return 0
        if withholds_identities(self.arguments, self, new, one_pass):
            return 1
        return copy_identities(self.identities, new.s3.credentials.secret, new.admin, one_pass)

    def pairs(
        self, buckets: Sequence[tuple[str, str]], new: ImportDestination, one_pass: ImportPass
    ) -> list[BucketPair]:
        return [DriveBucketPair(self.stores(new, one_pass), names) for names in buckets]

    def stores(self, new: ImportDestination, one_pass: ImportPass) -> DriveStores:
        assert new.s3 is not None and new.admin is not None
        return DriveStores(
            self._s3, new.s3, new.admin, one_pass.journal, one_pass.workers, self.display.notice,
            keeps_times=not self.arguments.new_times, is_dry=one_pass.is_dry,
        )  # fmt: skip

    def stop(self) -> None:
        """A read ends together with the write that it feeds."""

    def disconnect(self) -> None:
        self._s3.forget()

    def identities(self) -> StoreIdentities:
        return drive_identities(self.volume, self._root, time.time())


@contextmanager
def _reading() -> Iterator[None]:
    try:
        yield
    except (ClientError, OSError) as error:
        raise CommandError(printable(f"cannot read MinIO's drives: {error}"), code=FAILED) from None
