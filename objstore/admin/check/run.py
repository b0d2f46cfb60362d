"""Runs the steps of a check in order. It needs only green threads and the storage servers."""

import random
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing
from dataclasses import astuple
from functools import partial
from typing import Any, NamedTuple

from objstore import __version__
from objstore.admin.check import scan
from objstore.admin.check.comparison import compare
from objstore.admin.check.context import CheckContext, StepProgress
from objstore.admin.check.damaged_listings import find_damaged_listings, find_new_damage
from objstore.admin.check.drives import ClusterDrives, NodeNames
from objstore.admin.check.markers import scan_markers
from objstore.admin.check.options import CheckOptions
from objstore.admin.check.report import summary_of
from objstore.admin.check.spool import CheckSpool, CheckState, SuspectKind
from objstore.admin.check.unidentified import identify_losses
from objstore.admin.check.verification import record_the_rest, verify
from objstore.core.errors import DomainError
from objstore.core.wire.check import CheckOperation
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import Cluster

_COMMIT_S = 1.0
_RESUMABLE_S = 7 * 86_400
STEPS: tuple[tuple[str, Callable[[CheckContext], Iterator[StepProgress]]], ...] = (
    ("contacting the drives", scan.contact_drives),
    ("finding damaged objects", scan_markers),
    ("finding the listings", scan.scan_databases),
    ("reading the listings", scan.scan_rows),
    ("sorting the listings", scan.sort_rows),
    ("finding damaged listings", find_damaged_listings),
    ("identifying lost writes", identify_losses),
    ("checking the objects", scan.scan_objects),
    ("measuring the drives", scan.scan_files),
    ("comparing the references", compare),
    ("verifying the suspects", partial(verify, kinds=(SuspectKind.LISTING, SuspectKind.OBJECT))),
    ("finding new damage", find_new_damage),
    ("verifying damaged listings", partial(verify, kinds=(SuspectKind.DAMAGED_CONTAINER, SuspectKind.DAMAGED_ACCOUNT))),
    ("verifying unused data", partial(verify, kinds=(SuspectKind.UNUSED,))),
    ("summing up", record_the_rest),
)


class UnknownBucket(DomainError):
    def __init__(self, bucket: str) -> None:
        super().__init__(f"{bucket}: no account has such a bucket; expected NAME or ACCOUNT/NAME")


class CheckProgress(NamedTuple):
    """`step` counts from 1, and `share` is its finished part if that is known."""

    step: int
    title: str
    share: float | None
    counts: Mapping[str, int]


def can_resume(cluster: Cluster, options: CheckOptions, state: CheckState, now_s: float, node_names: NodeNames) -> bool:
    """Returns whether continuing an interrupted check is as good as a new one. Raises RingFileError.

    It is not if a drive that the check has skipped responds again.
    """
    is_recent = 0 <= now_s - state.started_s < _RESUMABLE_S
    if state.identity != _identity(cluster, options) or state.step >= len(STEPS) or not is_recent:
        return False
    drives = ClusterDrives(cluster, {}, node_names)
    with closing(drives.client):
        skipped = [drive for drive in drives.all() if drive.label in state.silent]
        is_unchanged = state.drives == sorted({drive.label for drive in drives.all()})
        return is_unchanged and not drives.each(skipped, lambda drive: drives.call(drive, CheckOperation.PING))


def run_check(
    cluster: Cluster,
    options: CheckOptions,
    spool: CheckSpool,
    on_progress: Callable[[CheckProgress], None] = lambda progress: None,
    node_names: NodeNames | None = None,
) -> dict[str, Any]:
    """Runs or continues the check in a spool, and returns its summary. The findings stay in the spool.

    Raises UnknownBucket, RingFileError or sqlite3.Error.
    """
    clock = SystemClock()
    state = spool.state() or CheckState(_identity(cluster, options), clock.now().seconds, random.getrandbits(32))
    context = context_of(cluster, options, state, spool, node_names)
    with closing(context.drives.client):
        while state.step < len(STEPS):
            title, step = STEPS[state.step]
            on_progress(CheckProgress(state.step + 1, title, None, state.counts))
            committed_s = clock.monotonic()
            for state.cursor, share in step(context):
                if clock.monotonic() - committed_s >= _COMMIT_S:
                    spool.commit(state)
                    committed_s = clock.monotonic()
                on_progress(CheckProgress(state.step + 1, title, share, state.counts))
            state.step, state.cursor = state.step + 1, None
            spool.commit(state)
    summary = summary_of(context)
    if options.bucket and not (summary["checked"]["databases"] or summary["problems"] or state.silent):
        raise UnknownBucket(options.bucket)
    return summary


def context_of(
    cluster: Cluster, options: CheckOptions, state: CheckState, spool: CheckSpool, node_names: NodeNames | None
) -> CheckContext:
    """The caller closes the client of its drives. Raises RingFileError."""
    drives = ClusterDrives(cluster, state.silent, node_names or {})
    return CheckContext(options, state, spool, drives, SystemClock())


def _identity(cluster: Cluster, options: CheckOptions) -> str:
    return repr((__version__, cluster.secrets.hash_path("check"), astuple(options)))
