"""Makes the versions that stay in MinIO's files respond like lost ones. See doc/formats/takeover.md.

A placeholder is a row and a damage marker on every member, without an object. Its row is created first and removed
last, so a listing finds whatever an interruption has left. Neither step leaves a tombstone, which would keep the
version from being copied with its time later. No client may be served meanwhile.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import batched, chain

from objstore.admin.check.context import CheckContext
from objstore.admin.check.drives import CONTAINER_RING, RingDrive
from objstore.admin.check.facts import FACTS_AT_ONCE, ObjectFacts, facts_about
from objstore.admin.check.listings import ListingState, ReplicaRows
from objstore.admin.check.markers import DriveMarkers, create_markers, end_markers, marker_of_data
from objstore.admin.check.repairs import row_for
from objstore.admin.check.unmoved import PLACEHOLDER_ETAG
from objstore.backend.consistency.quorum import majority
from objstore.backend.peers.failure import NodeFailure
from objstore.client.copying.version import ListedObject
from objstore.client.errors import ClientError
from objstore.core.entries import HAS_ENTRIES, entry_name
from objstore.core.import_gaps import IMPORT_GAP, ImportGap
from objstore.core.imported_ids import HAS_IMPORTED_IDS, ID_PARAMETER, is_importable
from objstore.core.names import quoted
from objstore.core.row_etag import joined
from objstore.core.timestamp import Timestamp
from objstore.core.wire.check import CheckOperation
from objstore.core.wire.container_change import OF_METADATA
from objstore.core.wire.container_update import ContainerUpdate
from objstore.core.wire.request import USES_RESERVE
from objstore.migrate.importing.drives.quorum import UNKNOWN
from objstore.migrate.importing.moving.key_states import KeyState
from objstore.migrate.importing.moving.redundancy import stored_path
from objstore.migrate.importing.stored_keys import StoredKeys

_CONTENT_TYPE = "application/octet-stream"
_ROUNDS_MAX = 5
"""A replicator can bring a row back to one drive while the next one is being cleared."""


@dataclass(frozen=True, slots=True)
class Placeholders:
    """Those of one bucket, and its gap. All methods raise ClientError."""

    stored: StoredKeys
    account: str
    bucket: str

    def cover(self, states: Iterable[KeyState]) -> None:
        """Gives each unmoved or buried version of some keys a new placeholder."""
        for some in batched((each for each in states if each.needs_placeholders), FACTS_AT_ONCE, strict=False):
            self.withdraw(some)
            self.stored.run(partial(self._add, some))

    def withdraw(self, states: Iterable[KeyState]) -> None:
        if marked := [each for each in states if each.placeholders]:
            self.stored.run(partial(self._withdraw, marked))

    def gap(self) -> ImportGap | None:
        """Returns None if the bucket does not exist. No proxy takes part, so none caches a gap that is about to end."""
        listing = self.stored.run(self._listing)
        return ImportGap.of(listing.sysmeta) if listing.is_live else None

    def set_gap(self, gap: ImportGap) -> None:
        if self.gap() not in (None, gap):
            self.stored.run(partial(self._set_sysmeta, IMPORT_GAP, gap.text))

    @property
    def _path(self) -> str:
        return f"{self.account}/{self.bucket}"

    def _listing(self, context: CheckContext) -> ListingState:
        return context.listings.states([self._path])[self._path]

    def _add(self, states: Sequence[KeyState], context: CheckContext) -> None:
        listing, drives = self._listing(context), context.drives
        if not listing.is_live:
            raise ClientError(f"{self.bucket}: the bucket does not exist")
        if HAS_ENTRIES in listing.sysmeta and HAS_IMPORTED_IDS not in listing.sysmeta:
            self._set_sysmeta(HAS_IMPORTED_IDS, "true", context)
        policy = drives.cluster.policies.by_index(str(max(listing.policies)))
        assert policy is not None
        for state in states:
            for row in self._rows(state, listing, policy.index, context.clock.now()):
                for path in listing.databases_of(row.obj):
                    _replace_row(context, context.listings.members(path), path, row.obj, row.timestamp.internal, row)
                hash_hex, datadir = drives.hash_of(f"{self._path}/{row.obj}"), policy.directory("objects")
                names = partial(marker_of_data, context, policy, hash_hex, written=row.timestamp)
                members = drives.members(policy.ring_name, hash_hex)
                create_markers(context, [DriveMarkers(each, datadir, hash_hex, [names(each)]) for each in members])

    def _rows(self, state: KeyState, listing: ListingState, policy: int, now: Timestamp) -> Iterator[ContainerUpdate]:
        """A placeholder is a tick later than its version, of which a failed write may have left a replica."""
        has_entries = HAS_ENTRIES in listing.sysmeta  # Otherwise a placeholder takes the place of the current version.
        for version, ticks in chain(_buried_times(state) if has_entries else (), _unmoved_times(state, now)):
            at, is_entry = Timestamp(ticks), has_entries and version.id != UNKNOWN
            name = entry_name(state.key, at) if is_entry else state.key
            etag = joined(
                PLACEHOLDER_ETAG, {ID_PARAMETER: version.id} if is_entry and is_importable(version.id) else {}
            )
            names = self.account, self.bucket, name
            yield ContainerUpdate("PUT", *names, policy, at, version.size_bytes, _CONTENT_TYPE, etag)

    def _withdraw(self, states: Sequence[KeyState], context: CheckContext) -> None:
        sysmeta = self._listing(context).sysmeta
        paths = [stored_path(self._path, sysmeta, each) for state in states for each in state.placeholders]
        listed: dict[str, str] = {}
        for _ in range(_ROUNDS_MAX):
            found = list(facts_about(context, paths))
            listed = listed or {each.path: each.row.timestamp for each in found if each.row}
            paths = [each.path for each in found if each.path in listed and _clear(context, each, listed[each.path])]
            if not paths:
                return
        raise ClientError(f"{self.bucket}: the placeholders of some keys cannot be removed")

    def _set_sysmeta(self, name: str, value: str, context: CheckContext) -> None:
        drives, members = context.drives, context.listings.members(self._path)
        target = quoted(f"/{drives.partition(CONTAINER_RING, drives.hash_of(self._path))}/{self._path}")
        headers = [(f"X-Container-Sysmeta-{name.title()}", value), OF_METADATA, (USES_RESERVE, "yes")]
        headers.append(("X-Timestamp", context.clock.now().internal))
        replies = drives.client.request_all(list(map(drives.location, members)), "POST", target, headers)
        if sum(not isinstance(each, NodeFailure) and each.is_success for each in replies) < majority(len(members)):
            raise ClientError(f"{self.bucket}: too few drives can store which of its keys have not been moved")


def _unmoved_times(state: KeyState, now: Timestamp) -> Iterator[tuple[ListedObject, int]]:
    ticks = max((each.ticks for each in state.copies), default=0)
    for version in state.unmoved:
        ticks = max(now.ticks if version.id == UNKNOWN else min(version.ticks + 1, now.ticks), ticks + 1)
        yield version, ticks


def _buried_times(state: KeyState) -> Iterator[tuple[ListedObject, int]]:
    """Each time lies between those of the version's neighbours, unless they leave no tick free. Then it is earlier."""
    times, buried, taken = [0], set(state.buried), {each.ticks for each in state.copies}
    for version, copy, _ in state.plan.versions:
        times.append(max(version.ticks, times[-1]) + 1 if copy is None else copy.ticks)
    following = max(taken, default=0)
    for (version, copy, _), ticks in zip(reversed(state.plan.versions), reversed(times[1:]), strict=True):
        if copy is not None:
            following = ticks
        elif version in buried:
            following = min(ticks, following - 1)
            while following in taken:
                following -= 1
            yield version, following


def _clear(context: CheckContext, facts: ObjectFacts, until: str) -> bool:
    """Takes the next step in removing the placeholder with a timestamp. Returns False if nothing was left of it."""
    state = facts.state
    if state is not None and state.is_live and state.timestamp == until:
        # Release 0.6 stores an object for a placeholder, and may have been interrupted before it marked that as lost.
        for drive, index in state.holders.items():
            item = state.hash_hex, state.data_timestamp, index
            context.drives.call(drive, CheckOperation.SET_ASIDE, policy=state.policy.index, item=item)
        return True
    end_markers(context, facts.all_markers)
    hidden = row_for(state, facts.path) if state is not None and state.is_live else None
    stale = {path: _with_placeholder(replicas, until) for path, replicas in facts.rows.items()}
    for path, replicas in stale.items():
        _replace_row(context, replicas, path, facts.name, until, hidden)
    return bool(facts.markers) or any(stale.values())


def _with_placeholder(replicas: ReplicaRows, until: str) -> list[RingDrive]:
    return [drive for drive, rows in replicas.items() if any(row.timestamp == until for row in rows)]


def _replace_row(
    context: CheckContext, replicas: Iterable[RingDrive], path: str, name: str, until: str, row: ContainerUpdate | None
) -> None:
    operation, item = CheckOperation.REPLACE_ROW, row and row.item()
    call = partial(context.drives.call, operation=operation, path=path, name=name, until=until, row=item)
    context.drives.each(replicas, call)
