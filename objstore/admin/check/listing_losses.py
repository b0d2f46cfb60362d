"""Examines the databases that damaged_listings.py has found, and offers their repair or the acceptance of their loss.

replicas   what is missing            way on
some       rows                       A repair restores the rows, and then ends the markers.
some       the entries of a queue     Nothing implies these, so an operator must accept their loss.
too few    settings and rows          An operator confirms the settings, and a repair then restores the rows.
"""

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial

from objstore.admin.check.context import CheckContext
from objstore.admin.check.drives import RESPONSE_S, RingDrive, database_ring, datadir_of, ring_of_datadir
from objstore.admin.check.findings import AcceptableLoss, CheckFinding, FindingKind, FindingSeverity
from objstore.admin.check.listings import ListingState, newest_row
from objstore.admin.check.lost_claims import is_table_of_names, missing_claims
from objstore.admin.check.lost_settings import proposed_settings, salvaged_settings, with_settings
from objstore.admin.check.markers import DriveMarkers, create_markers, end_markers, read_markers
from objstore.admin.check.rebuild import restore_claims, restore_container_rows, restore_object_rows
from objstore.admin.check.references import has_objects
from objstore.admin.check.repairs import push_database, report_to_account
from objstore.admin.check.spool import Suspect
from objstore.admin.check.subjects import CheckSubject, subject_of
from objstore.backend.consistency.quorum import majority
from objstore.backend.peers.node_client import Reply
from objstore.core.http.headers import title
from objstore.core.names import SHARDS_PREFIX, SYSTEM_ACCOUNT, quoted
from objstore.core.snapshots import catalog_of
from objstore.core.wire.check import CheckOperation, DatabaseDescription, DatabaseSettings, ListedRow
from objstore.core.wire.incomplete import NEEDS_NOTHING
from objstore.core.wire.seals import ReplicaSeal
from objstore.core.wire.sharding import SHARD, encode
from objstore.runtime.disk.damage_markers import UNKNOWN_HASH
from objstore.storage.db import metadata as meta
from objstore.storage.db.stat_times import NEVER

_NAMELESS = f"""
SELECT 1 FROM findings WHERE account = '' AND severity = '{FindingSeverity.DAMAGED}' AND NOT is_repaired
AND (json_extract(json, '$.item') LIKE 'listing%') = ?"""
_OF_QUEUE = (
    "The entries of this queue that only the lost copies had are gone. Depending on the queue, expired objects or "
    "unused parts stay on the drives, or events and changes are not delivered."
)


def examine_damaged_listings(
    context: CheckContext, suspects: Sequence[Suspect], datadir: str
) -> dict[str, list[CheckFinding]]:
    markers = read_markers(context, datadir, [each.key for each in suspects])
    found = {}
    for each in suspects:
        if each.path:
            root = context.spool.value("SELECT root FROM damaged_listings WHERE path = ?", each.path)
            states = context.listings.states([each.path, root])
            finding = _DamagedListing(context, states[each.path], states[root], markers[each.key]).finding()
        else:
            finding = _nameless(context, datadir, each.key, markers[each.key])
        found[each.key] = [] if finding is None else [replace(finding, hash_hex=each.key)]
    return found


def _nameless(
    context: CheckContext, datadir: str, hash_hex: str, markers: Sequence[DriveMarkers]
) -> CheckFinding | None:
    if not markers:
        return None
    item, detail = f"listing with the hash {hash_hex}", "it is lost, and nothing on the drives has its name"
    text = "It listed nothing that still exists. Its name gets 404 instead of 503, and can be created again."
    if hash_hex == UNKNOWN_HASH:
        noun = "accounts" if datadir == "accounts" else "buckets"
        item, detail = f"listings of unknown {noun}", "more of their drives were lost than they tolerate"
        text = (
            f"The {noun} that this plan does not name get 404 instead of 503, and new ones can be created again. Those "
            "with a remaining replica keep its rows and settings, which may lack the last changes. If an earlier drive "
            f"has returned, its {noun} keep the rows and the settings that they had when it left."
        )
    subject, labels = CheckSubject(item=item), [each.drive.label for each in markers]
    if doubt := context.drives.doubt_about(ring_of_datadir(datadir), hash_hex):
        return CheckFinding(FindingKind.UNREACHABLE, subject, f"{detail}; {doubt}", labels, has_marker=True)
    loss = AcceptableLoss(text, "", lambda: _end_losses(context, markers))
    return CheckFinding(FindingKind.LOST_LISTING, subject, detail, labels, loss=loss, has_marker=True)


def _end_losses(context: CheckContext, markers: Sequence[DriveMarkers]) -> None:
    """A drive that has left the ring has no server of the database, but any of its servers can end a marker."""
    for each in markers:
        if each.drive.ring == ring_of_datadir(each.datadir):
            context.drives.call(each.drive, CheckOperation.END_LOSS, hash_hex=each.hash_hex, times=None)
        else:
            end_markers(context, [each])


@dataclass(frozen=True, slots=True)
class _DamagedListing:
    """`root` is the same as `listing` unless that is a shard whose root is known."""

    context: CheckContext
    listing: ListingState
    root: ListingState
    markers: Sequence[DriveMarkers]

    def finding(self) -> CheckFinding | None:
        query = "SELECT unreadable FROM damaged_listings WHERE path = ?"
        if labels := json.loads(self.context.spool.value(query, self.listing.path)):
            others = [each for each in self.listing.replicas if each.label not in labels]
            kind = FindingKind.CORRUPT_COPY if others else FindingKind.INCOMPLETE_LISTING
            # With --repair, the scan has already quarantined such a file, so this repair is only announced.
            return replace(self._finding(kind, "a block of it cannot be read"), drives=labels, repair=lambda: None)
        if not self.listing.replicas:
            return self._without_replicas()
        return self._with_replicas() if self.markers else None

    # With replicas

    def _with_replicas(self) -> CheckFinding:
        path = self.listing.path
        if not self._includes_every_write(lambda names: f"{self._hash}.db" in names):
            settings = self._known_settings()
            text = "It keeps the settings that its replicas still have, which may lack the last changes."
            loss = AcceptableLoss(with_settings(text, settings), repr(settings), lambda: self._recreate(settings))
            return self._lost("too few replicas have all its settings", loss)
        if self._includes_every_write(bool):
            detail = "some replicas have lost rows, and replication restores them from the others"
            return replace(self._finding(FindingKind.DAMAGED_COPY, detail), repair=self._rebuild)
        detail = "too few replicas have all its rows"
        if "/" in path and not has_objects(self.root.path) and not is_table_of_names(path):
            return self._lost(detail, AcceptableLoss(_OF_QUEUE, "", self._rebuild))
        if self.context.spool.value(_NAMELESS, "/" not in path):
            detail += "; it can be repaired once the losses without a name are accepted, because they may belong to it"
            return self._finding(FindingKind.INCOMPLETE_LISTING, detail)
        sealed = [each.name for each in catalog_of(self.root.sysmeta).snapshots if each.seal]
        if sealed and not any(self._has_seal(each) for each in self.listing.replicas):
            detail += (
                f"; the seals of the snapshots {', '.join(sealed)} are lost, so these may gain versions that were "
                "being written during their creation"
            )
        return replace(self._finding(FindingKind.INCOMPLETE_LISTING, detail), repair=self._rebuild)

    def _includes_every_write(self, lacking: Callable[[Sequence[str]], bool]) -> bool:
        """Returns whether enough replicas are left that one of them has each acknowledged write.

        lacking: Returns whether a replica with markers of these names does not count.
        """
        drives, marked = self.context.drives, {each.drive for each in self.markers if lacking(each.names)}
        doubtful = {*marked, *drives.stale_members(self._ring, self._hash)}
        whole = [each for each in self.context.listings.members(self.listing.path) if each not in doubtful]
        wanted = drives.replica_count(self._ring, self._hash)
        return sum(each in self.listing.replicas for each in whole) > wanted - majority(wanted)

    def _has_seal(self, drive: RingDrive) -> bool:
        drives = self.context.drives
        target = quoted(f"/{drives.partition(self._ring, self._hash)}/{self.listing.path}")
        reply = drives.client.request(drives.location(drive), SHARD, target, [NEEDS_NOTHING], encode("seals"))
        return isinstance(reply, Reply) and reply.is_success and ReplicaSeal(*json.loads(reply.body)).seal > 0

    def _known_settings(self) -> DatabaseSettings:
        newest, items = self.listing.newest, dict[str, list[str]]()
        assert newest is not None
        for replica in self.listing.replicas.values():
            items = meta.merged(items, {title(name): list(entry) for name, entry in replica.metadata.items()})
        return DatabaseSettings(newest.path, newest.put_timestamp, NEVER, newest.policy_index, items)

    def _rebuild(self) -> None:
        """Gives every member the settings and the rows, and ends the markers that are older than the scan."""
        context, drives, path = self.context, self.context.drives, self.listing.path
        times = json.loads(context.spool.value("SELECT marker_times FROM damaged_listings WHERE path = ?", path))
        members = context.listings.members(path)
        created = self._create_on(
            [each for each in members if each not in self.listing.replicas], self._known_settings()
        )
        times |= {drive.label: own for drive, own in created.items()}
        push_database(context, path, self.listing.replicas)
        listing = self._read(path)
        replicas = [listing.replicas.get(each) for each in members]
        states = {each and repr((each[2:4], each.generation, sorted(each.metadata.items()))) for each in replicas}
        if drives.silent or None in states or len(states) > 1 or not self._restore_rows(listing) or drives.silent:
            return
        # The second copy of a root has the counts of the time when its shards last changed their bounds.
        self._report_counts(each.path for each in listing.shards)
        for drive in (each for each in drives.of_ring(self._ring) if each.label in times):
            drives.call(drive, CheckOperation.END_LOSS, hash_hex=self._hash, times=times[drive.label])
        end_markers(context, [each for each in self.markers if each.drive.ring != self._ring])
        if "/" in path and (after := self._read(path)).newest is not None and after.is_live:
            report_to_account(context, after.newest)
        self._report_counts([path] * (path != self.root.path))

    def _report_counts(self, shards: Iterable[str]) -> None:
        """Makes shards report to their root. An incomplete one refuses, and reports after its own repair."""
        drives = self.context.drives
        for path in shards:
            target = quoted(f"/{drives.partition(self._ring, drives.hash_of(path))}/{path}")
            for drive in self.context.listings.members(path):
                drives.client.request(drives.location(drive), SHARD, target, [], encode("confirm"), answer_s=RESPONSE_S)

    def _restore_rows(self, listing: ListingState) -> bool:
        if "/" not in listing.path:
            return restore_container_rows(self.context, listing)
        if is_table_of_names(listing.path):
            return restore_claims(self.context, listing)
        root = listing if self.root.path == listing.path else self._read(self.root.path)
        return not has_objects(root.path) or restore_object_rows(self.context, listing, root)

    # Without replicas

    def _without_replicas(self) -> CheckFinding | None:
        context, path = self.context, self.listing.path
        account = self._read(path.partition("/")[0])
        row, is_shard = self._row_in(account), path.startswith(SHARDS_PREFIX) and "/" in path
        live_row = None if row is None or row.is_deleted else row
        if is_shard:
            why = "its bucket needs it" * any(each.path == path for each in self.root.shards)
        else:
            why = "its account lists it" if live_row else self._contents()
        if not self.markers and (not why or account.is_deleted):
            return None
        if not self.markers and "/" not in path and path.startswith(SYSTEM_ACCOUNT):
            # The first report creates such an account, and it has no settings that could be lost.
            finding = self._finding(FindingKind.UNLISTED, "its containers have not been reported to it")
            return replace(finding, repair=self._report_containers)
        if not why and (row is not None or is_shard or account.is_deleted):
            detail = "some drives have lost a listing that is no longer needed"
            return replace(self._finding(FindingKind.DAMAGED_COPY, detail), repair=self._end_markers)
        salvaged = salvaged_settings(context, datadir_of(self._ring), self._hash)
        settings, text = proposed_settings(context, self.root.path, salvaged, live_row)
        if is_shard:
            text = "The shard is created again, and its objects are listed again."
            settings = settings._replace(path=path, policy_index=min(self.root.policies), metadata={})
        loss = AcceptableLoss(text, repr(settings._replace(put_timestamp="")), lambda: self._recreate(settings))
        if not why and (salvaged is None or salvaged.delete_timestamp > salvaged.put_timestamp):
            loss = AcceptableLoss("It was empty or deleted. Its name gets 404 instead of 503.", "", self._end_markers)
        finding = self._lost(f"{why}, but no drive has it" if why else "no drive has it", loss)
        # Objects alone prove nothing, because they can be the remains of a bucket that was deleted long ago.
        is_proven = finding.loss is not None and why and (live_row or is_shard or "/" not in path)
        return replace(finding, remember=self._create_markers) if is_proven else finding

    def _row_in(self, account: ListingState) -> ListedRow | None:
        name = self.listing.path.partition("/")[2]
        replicas = self.context.listings.rows_of([(account, name)])[account.path, name] if name else {}
        return newest_row(row for rows in replicas.values() for row in rows)

    def _contents(self) -> str:
        spool, path = self.context.spool, self.listing.path
        if is_table_of_names(path):
            return "buckets need it" * bool(self.markers and any(missing_claims(self.context, path)))
        if "/" in path:
            return "it has objects" * bool(spool.value("SELECT 1 FROM used_containers WHERE path = ?", path))
        # The first container of a system account exists before its report creates the account.
        is_certain = self.markers or not path.startswith(SYSTEM_ACCOUNT)
        changes = (each.put_timestamp for each in self._live_containers())
        return "it has buckets" * any(is_certain or self.context.is_settled(each) for each in changes)

    def _live_containers(self) -> Iterator[DatabaseDescription]:
        spool, path = self.context.spool, self.listing.path
        found = spool.rows("SELECT DISTINCT path FROM replicas WHERE path > ? AND path < ?", f"{path}/", f"{path}0")
        listings = (self.context.scanned(each) for (each,) in found)
        return (each.newest for each in listings if each.is_live and each.newest is not None)

    def _report_containers(self) -> None:
        for each in self._live_containers():
            report_to_account(self.context, each)

    def _create_markers(self) -> bool:
        members, datadir = self.context.listings.members(self.listing.path), datadir_of(self._ring)
        markers = [DriveMarkers(each, datadir, self._hash, [f"{self._hash}.db"]) for each in members]
        return create_markers(self.context, markers)

    def _end_markers(self) -> None:
        if not self.context.drives.doubt_about(self._ring, self._hash):
            _end_losses(self.context, self.markers)

    def _recreate(self, settings: DatabaseSettings) -> None:
        self._create_on(self.context.listings.members(settings.path), settings)

    # Both

    @property
    def _ring(self) -> str:
        return database_ring(self.listing.path)

    @property
    def _hash(self) -> str:
        return self.context.drives.hash_of(self.listing.path)

    def _create_on(self, some: Sequence[RingDrive], settings: DatabaseSettings) -> dict[RingDrive, object]:
        """Returns the times of the markers with which the replicas wait for their rows."""
        drives, bounds = self.context.drives, self.root.bounds_of(settings.path)
        root, limits = (self.root.path, bounds[1:]) if bounds else ("", ())
        call = partial(drives.call, operation=CheckOperation.RECREATE, settings=settings, root=root, bounds=limits)
        return drives.each(some, call)

    def _read(self, path: str) -> ListingState:
        return self.context.listings.states([path])[path]

    def _finding(self, kind: FindingKind, detail: str) -> CheckFinding:
        subject = subject_of(self.root.path)
        what = f"listing of {subject.item}" if subject.item else "listing"
        subject = subject._replace(item=what if self.root.path == self.listing.path else f"shard of the {what}")
        return CheckFinding(
            kind, subject, detail, [each.drive.label for each in self.markers], has_marker=bool(self.markers)
        )

    def _lost(self, detail: str, loss: AcceptableLoss) -> CheckFinding:
        if doubt := self.context.drives.doubt_about(self._ring, self._hash):
            return self._finding(FindingKind.UNREACHABLE, f"{detail}; {doubt}")
        return replace(self._finding(FindingKind.LOST_LISTING, detail), loss=loss)
