"""Fresh reads of all that the cluster stores about single objects: every copy in every policy, and every row."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import islice

from objstore.admin.check import versions
from objstore.admin.check.context import CheckContext
from objstore.admin.check.copies import ObjectCopies, describe, look_up
from objstore.admin.check.drives import CONTAINER_RING
from objstore.admin.check.listings import ListingState, ReplicaRows, newest_row
from objstore.admin.check.lost_writes import post_in
from objstore.admin.check.markers import DriveMarkers, read_markers
from objstore.admin.check.references import BucketContext, ObjectMeaning, meaning_of
from objstore.admin.check.subjects import subject_of
from objstore.backend.consistency.quorum import majority
from objstore.core.entries import whole_key
from objstore.core.wire.check import ListedRow

FACTS_AT_ONCE = 250


@dataclass
class ObjectFacts:
    """path: account/container/object, or "" if neither a copy nor the caller knows it.
    forms: Its copies in each policy that has any.
    rows: Its rows in each database that should list it.
    is_listing_known: Whether these are all its rows, because no replica is silent.
    markers: Its damage markers, by policy index.
    listed_post: The timestamp of its last POST according to its rows, or "" if they prove none.
    """

    hash_hex: str
    path: str
    forms: list[ObjectCopies] = field(default_factory=list)
    container: ListingState = ListingState("", {})
    bucket: BucketContext = BucketContext({}, False, 0.0)
    rows: dict[str, ReplicaRows] = field(default_factory=dict)
    is_listing_known: bool = False
    markers: dict[int, list[DriveMarkers]] = field(default_factory=dict)
    listed_post: str = ""

    @property
    def all_markers(self) -> list[DriveMarkers]:
        return [each for some in self.markers.values() for each in some]

    @property
    def name(self) -> str:
        return self.path.split("/", 2)[2]

    @cached_property
    def state(self) -> ObjectCopies | None:
        """The object or the deletion that a client's read finds."""
        policies = self.container.policies
        found = (each for each in self.forms if each.timestamp and (not policies or each.policy.index in policies))
        return max(found, key=lambda each: each.timestamp, default=None)

    @property
    def is_live(self) -> bool:
        return self.state is not None and self.state.is_live

    @cached_property
    def row(self) -> ListedRow | None:
        """The row that a client's listing finds."""
        return self.listed_row(row for replicas in self.rows.values() for rows in replicas.values() for row in rows)

    def listed_row(self, rows: Iterable[ListedRow]) -> ListedRow | None:
        every = list(rows)
        return newest_row([row for row in every if row.policy_index in self.container.policies] or every)

    @cached_property
    def meaning(self) -> ObjectMeaning | None:
        return None if self.state is None else self.meaning_of(self.state)

    def meaning_of(self, form: ObjectCopies) -> ObjectMeaning | None:
        """Returns None for a deletion, and for an object whose metadata could not be read."""
        found = form.description if form.is_live else None
        return None if found is None else meaning_of(found, form.timestamp, form.body, self.bucket)


def read_facts(context: CheckContext, paths: Mapping[str, str], reads: Collection[str] = ()) -> list[ObjectFacts]:
    """Reads the facts about objects, given their paths or "" by hash. `reads` has those whose bytes are verified."""
    facts = {hash_hex: ObjectFacts(hash_hex, path) for hash_hex, path in paths.items()}
    for policy in context.drives.cluster.policies if facts else ():
        found = look_up(context.drives, policy, list(facts))
        describe(context.drives, found, reads.__contains__, is_thorough=True)
        for copies in found:
            facts[copies.hash_hex].forms.append(copies)
            if (described := copies.description) is not None:
                facts[copies.hash_hex].path = described.path[1:]
        # A drive creates a marker before it removes the copy, so this order misses neither.
        for hash_hex, markers in read_markers(context, policy.directory("objects"), list(facts)).items():
            facts[hash_hex].markers[policy.index] = markers
    _read_listings(context, [each for each in facts.values() if each.path])
    return list(facts.values())


def facts_about(context: CheckContext, paths: Iterable[str]) -> Iterator[ObjectFacts]:
    """Lazily reads the facts about any number of objects."""
    waiting = iter(paths)
    while some := list(islice(waiting, FACTS_AT_ONCE)):
        yield from read_facts(context, {context.drives.hash_of(path): path for path in some})


def history_of(context: CheckContext, account: str, bucket: str, key: str) -> Iterator[ObjectFacts]:
    """Yields the facts about a key and then about its listed versions.

    An object is stored as a version before it leaves its key, so this order cannot miss it.
    """
    (current,) = facts_about(context, [f"{account}/{bucket}/{key}"])
    yield current
    for container, prefix in versions.version_listings(account, bucket, key, current.container.sysmeta):
        names = context.listings.names_with_prefix(container, prefix)
        yield from facts_about(context, (f"{container}/{name}" for name in names))


def current_of(context: CheckContext, named: ObjectFacts) -> ObjectFacts | None:
    """Returns the object that a reference to a path leads to, given the facts about that path. None means no object."""
    if not versions.means_current_entry(named.path, named.bucket.sysmeta):
        return named if named.is_live else None
    container = named.container.path
    names = sorted(set(context.listings.names_with_prefix(container, whole_key(named.name))))
    newest = (each for each in facts_about(context, (f"{container}/{name}" for name in names)) if each.is_live)
    live = [named] * named.is_live + list(islice(newest, 1))
    ranked = [(entry, each) for each in live if (entry := each.meaning and each.meaning.entry)]
    if len(ranked) < len(live):
        return next(each for each in live if not (each.meaning and each.meaning.entry))  # Its metadata is damaged.
    latest = max(ranked, key=lambda pair: pair[0].rank, default=None)
    return latest[1] if latest is not None and latest[0].is_shown else None


def _read_listings(context: CheckContext, named: Sequence[ObjectFacts]) -> None:
    listings, drives = context.listings, context.drives
    around = {}
    for each in named:
        account, bucket, *_ = subject_of(each.path)
        around[each.path] = "/".join(each.path.split("/", 2)[:2]), account, f"{account}/{bucket}"
    states = listings.states(path for paths in around.values() for path in paths)
    for each in named:
        each.container, account_state, bucket_state = (states[path] for path in around[each.path])
        each.bucket = context.bucket_context(account_state, bucket_state)
    listed = {each.path: each.container.databases_of(each.name) for each in named}
    states |= listings.states({path for paths in listed.values() for path in paths} - states.keys())
    rows = listings.rows_of((states[path], each.name) for each in named for path in listed[each.path])
    for each in named:
        each.rows = {path: rows[path, each.name] for path in listed[each.path]}
        each.is_listing_known = not drives.count_silent(drives.of_ring(CONTAINER_RING))
        each.listed_post = _listed_post(context, each)


def _listed_post(context: CheckContext, facts: ObjectFacts) -> str:
    """Without strong consistency, a row can keep the time of a POST whose object a late DELETE has removed."""
    drives, state = context.drives, facts.state
    if state is None or not state.is_live or not drives.cluster.is_strong:
        return ""
    write, found = (state.timestamp, state.policy.index), [""]
    for path, replicas in facts.rows.items():
        own = (row for rows in replicas.values() for row in rows if (row.timestamp, row.policy_index) == write)
        needed = majority(drives.replica_count(CONTAINER_RING, drives.hash_of(path)))
        found += sorted(map(post_in, own), reverse=True)[needed - 1 : needed]
    return max(found)
