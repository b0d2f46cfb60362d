"""Reads some keys from MinIO's drives and from the cluster, and says which of their versions have not been moved."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain, dropwhile, groupby, takewhile
from operator import attrgetter

from objstore.admin.check.unmoved import PLACEHOLDER_ETAG
from objstore.client.copying.s3.listing import listing_of, versions_of
from objstore.client.copying.version import ListedObject
from objstore.core.imported_ids import OWN_IDS
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.core.version_names import NULL
from objstore.migrate.importing.drives.continuation import NOT_NEWEST
from objstore.migrate.importing.drives.pair import DriveStores, listed_versions
from objstore.migrate.importing.drives.quorum import UNKNOWN
from objstore.migrate.importing.drives.volume import VolumeKey
from objstore.migrate.importing.plan import KeyPlan, plan_key
from objstore.migrate.importing.report import ImportProblem


@dataclass(frozen=True, slots=True)
class KeyState:
    """copies, placeholders: What the cluster lists, newest first.
    plan: Compares the original with the copies.
    excluded: The versions and the placeholders that `plan` and `placeholders` leave out.
    has_pruned: `plan` also leaves out older versions whose copies have been deleted.
    """

    original: VolumeKey
    copies: Sequence[ListedObject]
    placeholders: Sequence[ListedObject]
    plan: KeyPlan
    excluded: frozenset[ListedObject] = frozenset()
    has_pruned: bool = False

    @property
    def key(self) -> str:
        return self.original.name

    @property
    def missing_bytes(self) -> int:
        return sum(each.size_bytes for each in self.plan.missing)

    @property
    def refusals(self) -> list[tuple[str, str]]:
        """The id and the refusal of each missing version, or nothing if any of them can be read."""
        reasons = {each.id: each.refusal for each, _ in self.original.versions}
        found = [(each.id, reasons[each.id]) for each in self.plan.missing]
        return found if all(reason for _, reason in found) else []

    @property
    def unmoved(self) -> list[ListedObject]:
        """The versions that are newer than every copy, oldest first. Without them, a read gets a wrong result."""
        plan = self.plan
        found = [each.version for each in takewhile(lambda each: each.copy is None, reversed(plan.versions))][::-1]
        if plan.has_foreign or plan.surplus:  # MinIO's files may be the remains of a removal, or a client has written.
            newest_ticks = max(each.ticks for each in self.copies)
            return [each for each in found if each.ticks > newest_ticks + TICKS_PER_SECOND]
        return found

    @property
    def buried(self) -> list[ListedObject]:
        """The missing versions that are older than a copy, oldest first. They cannot be appended in their place."""
        if self.plan.has_foreign:  # Any of them may have a copy that only a lost record could identify.
            return []
        older = dropwhile(lambda each: each.copy is None, reversed(self.plan.versions))
        misplaced = {each.source_id for each in self.plan.surplus}
        return [version for version, copy, _ in older if copy is None and version.id not in misplaced][::-1]

    @property
    def needs_placeholders(self) -> list[ListedObject]:
        return [*self.buried, *self.unmoved]

    @property
    def would_regress(self) -> bool:
        """Whether a copy would replace an unversioned object with an older state of it."""
        return any(each.destination_id == NULL for each in self.plan.surplus) and all(
            each.ticks < copy.ticks for each in self.plan.missing for copy in self.copies
        )

    @property
    def has_own_placeholders(self) -> bool:
        """Whether those of its unmoved versions are all there, and nothing has been written after them."""
        if not self.placeholders or not self.placeholders[0].is_latest:
            return False
        unmoved = self.unmoved
        stands_for_all = self.placeholders[0].id == NULL or any(each.id == UNKNOWN for each in unmoved)
        return bool(unmoved) and (stands_for_all or len(self._newest_placeholders) == len(unmoved))

    @property
    def _newest_placeholders(self) -> list[ListedObject]:
        newest_ticks = max((each.ticks for each in self.copies), default=0)
        return [each for each in self.placeholders if each.ticks > newest_ticks]

    def buried_problems(self, bucket: str) -> list[ImportProblem]:
        return [ImportProblem(bucket, self.key, each.id, NOT_NEWEST) for each in self.buried]

    def without_pruned(self) -> KeyState:
        """Leaves out the older versions that were moved, and have been deleted since the store serves clients.

        Their records are the proof. They leave the plan too, so that they are kept as long as MinIO's files are.
        """
        plan = self.plan
        recorded = {each.source_id for each in plan.void if each.destination_id}
        pruned = {each.id for each in plan.missing if each.id in recorded and not each.is_latest}
        versions = [each for each in plan.versions if each.version.id not in pruned]
        void = [each for each in plan.void if each.source_id not in pruned]
        return replace(self, plan=replace(plan, versions=versions, void=void), has_pruned=bool(pruned))

    def appendable(self) -> KeyState:
        """Leaves out the buried versions and their placeholders.

        Their copies would have to be followed by new copies of all later versions, which clients may have changed.
        """
        return self.without(frozenset({*self.buried, *self.placeholders}.difference(self._newest_placeholders)))

    def without(self, excluded: frozenset[ListedObject]) -> KeyState:
        plan = replace(self.plan, versions=[each for each in self.plan.versions if each.version not in excluded])
        placeholders = [each for each in self.placeholders if each not in excluded]
        return replace(self, plan=plan, placeholders=placeholders, excluded=excluded)


def read_states(stores: DriveStores, bucket: str, keys: Sequence[str]) -> list[KeyState]:
    """Reads both stores afresh. The keys must be sorted. Raises ClientError or sqlite3.Error."""
    listed = _listed(stores, bucket, keys) if keys else {}
    return [state_of(stores, bucket, stores.source.volume.key(bucket, key), listed.get(key, ())) for key in keys]


def states_in_both(stores: DriveStores, bucket: str) -> Iterator[KeyState]:
    """Yields the keys that the cluster lists, and whose files MinIO's drives still have."""
    versions = listing_of(stores.destination, bucket, is_versioned=True, headers=OWN_IDS)
    for key, listed in groupby(versions, attrgetter("key")):
        if (original := stores.source.volume.key(bucket, key)).versions:
            yield state_of(stores, bucket, original, list(listed))


def state_of(stores: DriveStores, bucket: str, original: VolumeKey, listed: Sequence[ListedObject]) -> KeyState:
    source = list(listed_versions(original))
    may_have_placeholders = all(each.etag != PLACEHOLDER_ETAG for each in source)
    placeholders = [each for each in listed if may_have_placeholders and each.etag == PLACEHOLDER_ETAG]
    copies = [each for each in listed if each not in placeholders] if placeholders else listed
    plan = plan_key(source, copies, stores.journal.records(bucket, original.name))
    return KeyState(original, copies, placeholders, plan)


def _listed(stores: DriveStores, bucket: str, keys: Sequence[str]) -> dict[str, list[ListedObject]]:
    first = versions_of(stores.destination, bucket, keys[0], is_versioned=True, headers=OWN_IDS)
    following = listing_of(stores.destination, bucket, after=keys[0], is_versioned=True, headers=OWN_IDS)
    others = takewhile(lambda each: each.key <= keys[-1], following) if keys[1:] else ()
    found, wanted = defaultdict(list), set(keys)
    for version in chain(first, others):
        if version.key in wanted:
            found[version.key].append(version)
    return found
