"""The replicas or fragments of objects: which state is the newest, who has it, and what its metadata says."""

import base64
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from objstore.admin.check.drives import RESPONSE_S, ClusterDrives, RingDrive, object_ring
from objstore.admin.check.references import HEADERS, MANIFEST_FLAG
from objstore.core.policy import Policy
from objstore.core.wire.check import CheckOperation, DriveHolding, ReplicaDescription
from objstore.storage.erasure.decoder import Decoder
from objstore.storage.erasure.header import BadFragment
from objstore.storage.erasure.layout import Layout
from objstore.storage.resolve import LiveSet, resolve

_SLOWEST_BYTES_PER_S = 2 << 20


@dataclass(slots=True)
class ObjectCopies:
    """All that the drives have of one name in one policy.

    timestamp: That of the newest data or deletion, or "" if there is neither.
    data_timestamp: That of the newest data, even if a deletion has superseded it on another drive.
    holders: The drives with that data, and the index of their fragment.
    current: The drives that have the newest state, including its last POST.
    has_prepared: Whether a drive has a fragment of a later write that is not committed.
    descriptions: What the holders that were asked have said about their copy.
    """

    policy: Policy
    hash_hex: str
    holdings: Mapping[RingDrive, DriveHolding]
    timestamp: str = ""
    is_live: bool = False
    data_timestamp: str = ""
    holders: dict[RingDrive, int | None] = field(default_factory=dict)
    current: Collection[RingDrive] = ()
    has_prepared: bool = False
    descriptions: dict[RingDrive, ReplicaDescription] = field(default_factory=dict)

    @classmethod
    def of(cls, policy: Policy, hash_hex: str, holdings: Mapping[RingDrive, DriveHolding]) -> ObjectCopies:
        texts = {each.names for each in holdings.values()}
        if len(texts) == 1 and policy.erasure is None and (data := resolve(texts.pop().split()).data) is not None:
            at = data.timestamp.internal
            return cls(policy, hash_hex, holdings, at, True, at, dict.fromkeys(holdings), holdings)
        live_sets = {drive: resolve(each.names.split()) for drive, each in holdings.items()}
        return cls(policy, hash_hex, holdings)._compared(live_sets)

    def _compared(self, live_sets: Mapping[RingDrive, LiveSet]) -> ObjectCopies:
        names = {name for each in live_sets.values() for name in each.names}
        newest = resolve(names)
        base = newest.data or newest.tombstone
        self.is_live, self.timestamp = newest.data is not None, base.timestamp.internal if base else ""
        self.has_prepared = any(base is None or each.timestamp > base.timestamp for each in newest.fragments)
        stored = [each.data.timestamp for each in (newest, *live_sets.values()) if each.data is not None]
        if stored:
            at = max(stored)
            self.data_timestamp = at.internal
            files = {drive: live.fragments or (live.data,) for drive, live in live_sets.items()}
            # A drive with several fragments comes last, and counts with one that no other drive has.
            for drive in sorted(files, key=lambda each: len(files[each])):
                indexes = [file.fragment_index for file in files[drive] if file and file.timestamp == at]
                if indexes:
                    self.holders[drive] = min(indexes, key=lambda index: index in self.holders.values())
        if self.is_live:
            self.current = [each for each in self.holders if newest.meta is None or _has_post(live_sets[each], newest)]
        elif base is not None:
            self.current = [each for each, live in live_sets.items() if live.tombstone == base]
        return self

    @property
    def ring(self) -> str:
        return self.policy.ring_name

    @property
    def used_bytes(self) -> int:
        return sum(each.record_bytes + each.file_bytes for each in self.holdings.values())

    @property
    def age_s(self) -> int:
        return min((each.age_s for each in self.holdings.values()), default=0)

    @property
    def needed_count(self) -> int:
        """The number of different copies that a read needs."""
        return 1 if self.policy.erasure is None else self.policy.erasure.data_fragments

    @property
    def is_readable(self) -> bool:
        """Whether enough copies of the newest data are not known to be corrupt."""
        corrupt = self.corrupt
        return self.count([each for each in self.holders if each not in corrupt]) >= self.needed_count

    @property
    def corrupt(self) -> list[RingDrive]:
        return [drive for drive, each in self.descriptions.items() if each.problem]

    @property
    def description(self) -> ReplicaDescription | None:
        """The metadata of a copy with the last POST if possible. It may have a problem with its body."""
        named = [(drive, each) for drive, each in self.descriptions.items() if each.path]
        if len(named) > 1:
            named.sort(key=lambda pair: (pair[0] not in self.current, bool(pair[1].problem)))
        return named[0][1] if named else None

    def count(self, drives: Collection[RingDrive]) -> int:
        """Returns the number of replicas, or of different fragments, that these holders have."""
        return len(drives) if self.policy.erasure is None else len({self.holders[each] for each in drives})

    def body(self) -> bytes | None:
        """Returns the body of a manifest, or None if too few intact copies have come with theirs."""
        pieces = {self.holders[drive]: each for drive, each in self.descriptions.items() if each.body is not None}
        if len(pieces) < self.needed_count:
            return None
        archives = {index or 0: base64.b64decode(each.body or "") for index, each in pieces.items()}
        if self.policy.erasure is None:
            return archives[0]
        first = next(iter(pieces.values()))
        layout = Layout(self.policy.erasure, first.size)
        decoder, segments = Decoder(layout, first.etag), []
        try:
            for number in range(layout.segment_count):
                start = layout.archive_offset(number)
                fragments = [
                    decoder.verify(number, index, archives[index][start : start + layout.fragment_size(number)])
                    for index in sorted(archives)[: self.needed_count]
                ]
                segments.append(b"".join(decoder.decode(fragments)))
        except BadFragment:
            return None
        return b"".join(segments)


def _has_post(live: LiveSet, newest: LiveSet) -> bool:
    return live.meta is not None and newest.meta is not None and live.meta.timestamp == newest.meta.timestamp


def merged_holdings(policy: Policy, pages: Mapping[RingDrive, Iterable[Any]], end: str | None) -> list[ObjectCopies]:
    """Joins the holdings of several drives, up to the hash `end`, in the order of the hashes."""
    by_hash = defaultdict[str, dict[RingDrive, DriveHolding]](dict)
    for drive, items in pages.items():
        for holding in map(DriveHolding._make, items):
            if end is None or holding.hash_hex < end:
                by_hash[holding.hash_hex][drive] = holding
    return [ObjectCopies.of(policy, hash_hex, by_hash[hash_hex]) for hash_hex in sorted(by_hash)]


def look_up(drives: ClusterDrives, policy: Policy, hashes: Sequence[str]) -> list[ObjectCopies]:
    """Asks every drive of a policy for some objects, because a handoff may have the only copy."""
    pages = drives.each(
        drives.of_ring(object_ring(policy.index)),
        lambda drive: drives.call(drive, CheckOperation.LOOK_UP, policy=policy.index, hashes=hashes),
    )
    return merged_holdings(policy, pages, None)


def describe(
    drives: ClusterDrives, batch: Sequence[ObjectCopies], reads: Callable[[str], bool], *, is_thorough: bool
) -> None:
    """Fills in the descriptions of objects of one policy.

    reads: Returns whether all copies of the object with a hash have to be read.
    is_thorough: Asks all holders for all metadata. Otherwise one is asked, and the others only if that is not enough.
    """
    read, unread = [], []
    for copies in batch:
        holders = list(copies.holders)
        if holders and reads(copies.hash_hex):
            read.append((copies, holders))
        elif holders:
            is_uneven = len({copies.holdings[each].body_bytes for each in holders}) > 1
            if not (is_thorough or is_uneven or len(copies.current) != len(holders)):
                holders = [holders[int(copies.hash_hex[-4:], 16) % len(holders)]]
            unread.append((copies, holders))
    _ask(drives, read, reads=True, is_thorough=is_thorough)
    _ask(drives, unread, reads=False, is_thorough=is_thorough)
    others = [
        (copies, [each for each in copies.holders if each not in asked])
        for copies, asked in unread
        if len(asked) < len(copies.holders) and _needs_others(copies)
    ]
    _ask(drives, others, reads=False, is_thorough=is_thorough)


def _needs_others(copies: ObjectCopies) -> bool:
    found = copies.description
    return found is None or bool(found.problem) or (found.body is not None and copies.needed_count > 1)


def _ask(
    drives: ClusterDrives, plan: Sequence[tuple[ObjectCopies, list[RingDrive]]], *, reads: bool, is_thorough: bool
) -> None:
    by_drive = defaultdict[RingDrive, list[ObjectCopies]](list)
    for copies, holders in plan:
        for drive in holders:
            by_drive[drive].append(copies)

    def ask(drive: RingDrive) -> None:
        waiting = by_drive[drive]
        largest_bytes = max(each.holdings[drive].body_bytes for each in waiting) if reads else 0
        while waiting:
            results = drives.call(
                drive,
                CheckOperation.DESCRIBE,
                response_s=RESPONSE_S + largest_bytes / _SLOWEST_BYTES_PER_S,
                policy=waiting[0].policy.index,
                items=[(each.hash_hex, each.data_timestamp, each.holders[drive]) for each in waiting],
                headers=None if is_thorough else HEADERS,
                body_if=MANIFEST_FLAG,
                reads=reads,
            )
            if not results:
                return
            for copies, result in zip(waiting, results, strict=False):
                if result is not None:
                    copies.descriptions[drive] = ReplicaDescription._make(result)
            waiting = waiting[len(results) :]

    drives.each(by_drive, ask)
