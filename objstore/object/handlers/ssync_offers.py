"""Decides which parts of the objects that an SSYNC session offers this drive needs (core/wire/replication/ssync.py).

The functions here may block, so they must run in a native thread of the drive.
"""

from collections.abc import Sequence

from objstore.core.wire.replication.ssync import Offer, WantedParts
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Engine
from objstore.storage.fragments import files_of, is_committed
from objstore.storage.replicas import ObjectTimestamps, times_of
from objstore.storage.resolve import LiveSet


def needed_parts(offer: Offer, live: LiveSet) -> WantedParts | None:
    """Returns the parts of an offer that a receiver with these files needs, or None if its files are at least as
    new."""
    here = times_of(live)
    if here is None:
        return WantedParts(offer.hash_hex, True, True)
    if live.tombstone is not None and live.tombstone.timestamp >= offer.data:
        return None  # The object was deleted after that data was written, so its metadata is not needed either.
    # Of a body and a tombstone with one timestamp, the tombstone wins (storage/resolve.py).
    lacks_data = here.data < offer.data or (here.data == offer.data and offer.is_deleted)
    return _wanted(offer, lacks_data, _lacks_meta(offer, here))


def needed_fragments(
    engine: Engine, partition: ObjectAddress, offers: Sequence[Offer], index: int | None
) -> tuple[list[WantedParts | None], set[str]]:
    """Compares offers of fragments and tombstones, and commits the prepared versions that are offered as committed.

    partition: The address of the objects, without a name or hash.
    index: The fragment index of the session, for offers that name none. Without any, every index is good enough.

    Returns the needed parts of each offer, and the hashes whose offered version is not needed because it is aborted.
    """
    device, name, policy_index, _, _ = partition
    stored, hashes = engine.partition(device, policy_index, name), [offer.hash_hex for offer in offers]
    found = stored.live_sets(hashes)
    uncommitted = [offer for offer, live in zip(offers, found, strict=True) if _lacks_commit(offer, live, index)]
    if uncommitted:
        with engine.batch(device, policy_index) as batch:
            for offer in uncommitted:
                batch.commit_version(partition._replace(hash_hex=offer.hash_hex), offer.data, is_forced=True)
        found = stored.live_sets(hashes)
    aborted = {
        offer.hash_hex
        for offer in offers
        if not offer.is_committed and engine.is_aborted(partition._replace(hash_hex=offer.hash_hex), offer.data)
    }
    wanted = [
        None if offer.hash_hex in aborted else _needed_of_fragment(offer, live, index)
        for offer, live in zip(offers, found, strict=True)
    ]
    return wanted, aborted


def _holds(offer: Offer, live: LiveSet, index: int | None) -> bool:
    return not offer.is_deleted and bool(files_of(live, offer.data, index if offer.index is None else offer.index))


def _lacks_commit(offer: Offer, live: LiveSet, index: int | None) -> bool:
    return offer.is_committed and _holds(offer, live, index) and not is_committed(live, offer.data)


def _needed_of_fragment(offer: Offer, live: LiveSet, index: int | None) -> WantedParts | None:
    here, is_held = times_of(live), _holds(offer, live, index)
    if is_held and not is_committed(live, offer.data):
        return None  # A POST applies only to a committed version.
    if here is not None and live.data is not None and here.data == offer.data:
        return _wanted(offer, not is_held, _lacks_meta(offer, here))
    return needed_parts(offer, live)


def _lacks_meta(offer: Offer, here: ObjectTimestamps) -> bool:
    lacks_type = (here.content_type or here.data) < (offer.content_type or offer.data)
    return lacks_type or (here.meta or here.data) < (offer.meta or offer.data)


def _wanted(offer: Offer, lacks_data: bool, lacks_meta: bool) -> WantedParts | None:
    return WantedParts(offer.hash_hex, lacks_data, lacks_meta) if lacks_data or lacks_meta else None
