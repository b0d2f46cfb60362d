"""Finds the buckets of all accounts that keep versions or uploads as entries (core/entries.py).

No list of accounts exists, so the container servers are asked for all their databases, as in `objstore check`.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from typing import NamedTuple

from objstore.admin.check.drives import CONTAINER_RING, ClusterDrives, RingDrive
from objstore.admin.check.listings import ListingReader, ListingState
from objstore.backend.consistency.quorum import majority
from objstore.cluster.local.identity import identity_of
from objstore.core.account_names import short_account
from objstore.core.bucket_move import MOVE_HEADER, parse_move
from objstore.core.entries import HAS_ENTRIES, may_have_entries
from objstore.core.errors import DomainError
from objstore.core.info import ContainerInfo
from objstore.core.wire.check import CheckOperation, DatabaseDescription
from objstore.http.client.peer_identity import calling_as
from objstore.http.status import HTTPStatus
from objstore.runtime import green
from objstore.runtime.config.cluster import Cluster

_DATABASES_AT_ONCE = 500
_NAMED_AT_MOST = 10
_MOVE = MOVE_HEADER.lower()


class ConsistencyNeeded(DomainError):
    """Some buckets would not tolerate a change, or the buckets cannot be examined."""


class BucketWithEntries(NamedTuple):
    """A bucket that has entries."""

    account: str
    name: str

    def __str__(self) -> str:
        text = f"{short_account(self.account)}/{self.name}"
        return text if text.isprintable() else repr(text)


def versioned_buckets(
    cluster: Cluster, *, where: Callable[[ListingState], bool] = lambda _: True
) -> list[BucketWithEntries]:
    """Returns the buckets that have entries and meet a further condition.

    Raises RingFileError, and ConsistencyNeeded if the drives that do not respond could hide one.
    """

    def search() -> list[ListingState]:
        with calling_as(identity_of(cluster)):
            drives = ClusterDrives(cluster, {}, {})
            with closing(drives.client):
                found = list(filter(where, _versioned_listings(drives)))
        if _lacks_majority(drives):
            label, reason = min(drives.silent.items())
            raise ConsistencyNeeded(
                f"cannot determine which buckets need strong consistency, because too few drives respond "
                f"({label}: {reason}); start or repair them, and repeat the command"
            )
        return found

    return [BucketWithEntries(*each.path.split("/", 1)) for each in green.in_hub(search)]


def needs_strong_consistency(listing: ListingState) -> bool:
    """Returns whether a bucket has object lock or snapshots, or is being moved."""
    info = ContainerInfo(HTTPStatus.OK, sysmeta=listing.sysmeta, move=parse_move(listing.metadata.get(_MOVE)))
    return info.has_object_lock or info.has_snapshots or info.is_moving


def listed(buckets: Sequence[BucketWithEntries]) -> str:
    more = f" and {len(buckets) - _NAMED_AT_MOST} more" if len(buckets) > _NAMED_AT_MOST else ""
    return ", ".join(map(str, buckets[:_NAMED_AT_MOST])) + more


def _versioned_listings(drives: ClusterDrives) -> Iterator[ListingState]:
    """Any replica makes a bucket a candidate. The merged metadata of all replicas decides."""
    every, candidates = drives.of_ring(CONTAINER_RING), set[str]()

    def read(drive: RingDrive) -> None:
        cursor: list[object] | None = [] if drives.call(drive, CheckOperation.PING) else None
        while cursor is not None:
            page = drives.call(drive, CheckOperation.DATABASES, first=cursor, limit=_DATABASES_AT_ONCE)
            rows, cursor = page or ((), None)
            replicas = map(DatabaseDescription._make, rows)
            candidates.update(each.path for each in replicas if _has_entries(ListingState(each.path, {drive: each})))

    drives.each(every, read)
    paths = sorted(candidates)
    for start in range(0, len(paths), _DATABASES_AT_ONCE):
        yield from filter(
            _has_entries, ListingReader(drives).states(paths[start : start + _DATABASES_AT_ONCE]).values()
        )


def _has_entries(listing: ListingState) -> bool:
    account, _, name = listing.path.partition("/")
    is_bucket = listing.is_live and may_have_entries(account, name)
    return is_bucket and HAS_ENTRIES in listing.sysmeta


def _lacks_majority(drives: ClusterDrives) -> bool:
    """Returns whether all replicas that have acknowledged a change of some bucket may be on silent drives."""
    ring = drives.ring(CONTAINER_RING)
    silent = {drive.id for drive in drives.of_ring(CONTAINER_RING) if drive.label in drives.silent}
    placed = map(ring.primaries, range(1 << ring.part_power) if silent else ())
    return any(sum(each.device.id in silent for each in own) >= majority(len(own)) for own in placed)
