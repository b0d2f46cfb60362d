"""The steps that one machine takes for the whole cluster, through its storage servers."""

import sqlite3
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from objstore.admin.check.drives import CONTAINER_RING, ClusterDrives, RingDrive
from objstore.admin.check.listings import ListingReader, ListingState
from objstore.admin.check.options import CheckOptions
from objstore.admin.check.run import STEPS, CheckProgress, run_check
from objstore.admin.check.spool import CheckSpool
from objstore.admin.node.assembly import internal_pipeline
from objstore.cluster.local.identity import identity_of
from objstore.cluster.local.upgrade_record import KeptBucket
from objstore.core.entries import may_have_entries
from objstore.core.errors import DomainError
from objstore.core.wire.check import CheckOperation, DatabaseDescription
from objstore.http.client.peer_identity import calling_as
from objstore.http.wsgi.environ import WSGIApp
from objstore.migrate.upgrade.kept_keys import KeptKey
from objstore.migrate.upgrade.machine import Machine, UpgradeRefused
from objstore.migrate.upgrade.survey import has_links
from objstore.migrate.upgrade.uploads import upload_containers
from objstore.runtime.config.inifile import IniFile
from objstore.runtime.process import shutdown

_FILTERS = ("versioned_writes", "symlink")
_DATABASES_AT_ONCE = 500
_RESTORING_ROWS = CheckOptions(repairs=True, removes=False, settle_s=1.0, grace_s=0.0)
"""No client writes, so nothing is work in progress."""

Converter = Callable[[WSGIApp, str, str, Callable[[int, int], None]], list[KeptKey]]


class BucketName(NamedTuple):
    account: str
    name: str


class OldBuckets(NamedTuple):
    """The buckets that have versions as links, and those that may have uploads of an earlier protocol."""

    with_links: list[BucketName]
    with_uploads: list[BucketName]


class DrivesFailed(DomainError):
    """Some drives have not responded during a step. `reasons` has the cause for each, by its name."""

    def __init__(self, reasons: Mapping[str, str]) -> None:
        super().__init__(", ".join(reasons))
        self.reasons = reasons


@contextmanager
def converting_proxy(machine: Machine) -> Iterator[WSGIApp]:
    """Yields a proxy that needs no login, with the encryption of the machine's own. Raises ConfigError."""
    with calling_as(identity_of(machine.cluster)), shutdown.collecting() as hooks:
        try:
            yield internal_pipeline(IniFile(machine.etc, {}), machine.etc, filters=_FILTERS, decrypts=True)
        finally:
            shutdown.run(hooks)


def silent_drives(machine: Machine, ignored: Collection[str]) -> dict[str, str]:
    """Returns the drives whose servers do not respond, by name, with the reasons.

    ignored: Nodes and drives, by their names.
    """
    with _drives(machine, ignored) as (drives, known):
        drives.each(drives.all(), lambda drive: drives.call(drive, CheckOperation.PING))
    return {_name_of(label): reason for label, reason in drives.silent.items() if label not in known}


def old_buckets(machine: Machine, ignored: Collection[str]) -> OldBuckets:
    """Reads every drive's list of containers, because no list of accounts exists. Raises DrivesFailed."""
    paths, candidates = set[str](), set[str]()

    def read(drive: RingDrive) -> None:
        cursor: list[object] | None = []
        while cursor is not None:
            rows, cursor = drives.call(drive, CheckOperation.DATABASES, first=cursor, limit=_DATABASES_AT_ONCE) or (
                (),
                None,
            )
            for each in map(DatabaseDescription._make, rows):
                state = ListingState(each.path, {drive: each})
                paths.update([each.path] * state.is_live)
                candidates.update([each.path] * _needs_conversion(state))

    with _drives(machine, ignored) as (drives, _):
        drives.each(drives.of_ring(CONTAINER_RING), read)
        # Any replica makes a bucket a candidate, and the merged metadata of all decides.
        asked, linked = sorted(candidates), list[str]()
        for start in range(0, len(asked), _DATABASES_AT_ONCE):
            states = ListingReader(drives).states(asked[start : start + _DATABASES_AT_ONCE])
            linked += [path for path, state in states.items() if _needs_conversion(state)]
    _require_responses(drives.silent, ignored)
    buckets = [bucket for path in sorted(paths) if may_have_entries(*(bucket := BucketName(*path.split("/", 1))))]
    return OldBuckets(
        [BucketName(*path.split("/", 1)) for path in linked],
        [each for each in buckets if any(f"{each.account}/{name}" in paths for name in upload_containers(each.name))],
    )


def restore_rows(machine: Machine, ignored: Collection[str], folder: Path | None, show: Callable[[str], None]) -> None:
    """Lists the objects that no listing has. Raises DrivesFailed.

    folder: The place of the working file, or None for the system's temporary one.
    """

    def on_progress(progress: CheckProgress) -> None:
        share = "" if progress.share is None else f", {progress.share:.0%}"
        show(f"{progress.title} ({progress.step} of {len(STEPS)}{share})")

    cluster = machine.cluster
    with TemporaryDirectory(prefix="upgrade-", dir=folder) as work, calling_as(identity_of(cluster)):
        try:
            with closing(CheckSpool.open(Path(work, "check.db"), sorts_beside=True)) as spool:
                run_check(cluster, _RESTORING_ROWS, spool, on_progress, machine.node_names())
                state = spool.state()
        except sqlite3.Error as error:
            raise UpgradeRefused(f"{work}: {error}; free some space there, and repeat the command") from None
    _require_responses(state.silent if state else {}, ignored)


def convert(
    converter: Converter, app: WSGIApp, bucket: BucketName, on_progress: Callable[[int, int], None]
) -> KeptBucket | None:
    """Converts a bucket, and describes what keeps its old form."""
    try:
        kept: Sequence[KeptKey] = converter(app, *bucket, on_progress)
    except DomainError as error:
        kept = [KeptKey(*bucket, "", str(error))]
    return KeptBucket(*bucket, len(kept), kept[0].key, kept[0].reason) if kept else None


def is_among(drive: str, names: Collection[str]) -> bool:
    """Returns whether a drive or its node is named."""
    return drive in names or drive.partition("/")[0] in names


@contextmanager
def _drives(machine: Machine, ignored: Collection[str]) -> Iterator[tuple[ClusterDrives, set[str]]]:
    """Yields the drives, and the labels of the ignored ones, which get no requests."""
    cluster = machine.cluster
    with calling_as(identity_of(cluster)):
        drives = ClusterDrives(cluster, {}, machine.node_names())
        known = {drive.label for drive in drives.all() if is_among(_name_of(drive.label), ignored)}
        drives.silent.update(dict.fromkeys(known, "it is excluded"))
        with closing(drives.client):
            yield drives, known


def _require_responses(silent: Mapping[str, str], ignored: Collection[str]) -> None:
    if failed := {name: why for label, why in silent.items() if not is_among(name := _name_of(label), ignored)}:
        raise DrivesFailed(failed)


def _name_of(label: str) -> str:
    return label.partition(" (")[0]


def _needs_conversion(listing: ListingState) -> bool:
    account, _, name = listing.path.partition("/")
    return listing.is_live and may_have_entries(account, name) and has_links(listing.sysmeta)
