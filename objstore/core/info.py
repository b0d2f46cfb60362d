"""The proxy's information about accounts, containers and objects, as values that are cached and used by middleware."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from objstore.core.bucket_move import BucketMove
from objstore.core.entries import HAS_ENTRIES, HAS_KEPT_KEYS, HAS_LINKS
from objstore.core.http.headers import is_true
from objstore.core.object_lock import BUCKET_LOCK, VERSIONS_LOCKED
from objstore.core.snapshots import CATALOG, catalog_of

ADMITTED = "x-object-sysmeta-objstore-admitted"
"""The `admission` that an object's container had when it admitted the object's PUT. A DELETE states it too."""
SHARDED_STATES = ("sharding", "sharded")
_BOOKKEEPING = frozenset({"objstore-creator", "objstore-manifests", "objstore-marks-segments", "objstore-posted"})
"""The system metadata that a bucket has without using any feature."""


@dataclass(frozen=True, slots=True)
class AccountInfo:
    """The result of an account HEAD.

    status: The status of the response, such as 204, 404 or 410.
    meta, sysmeta: The metadata by lower-case name, without its prefix.
    policy_usage: The counts under the keys <policy>-bytes-used, -object-count and -container-count, where <policy> is
    the policy's name in lower case.
    is_damaged, lacks_rows: As in ContainerInfo.
    """

    status: int
    container_count: int = 0
    object_count: int = 0
    bytes_used: int = 0
    meta: Mapping[str, str] = frozendict()
    sysmeta: Mapping[str, str] = frozendict()
    really_exists: bool = True
    policy_usage: Mapping[str, int] = frozendict()
    is_damaged: bool = False
    lacks_rows: bool = False

    @property
    def exists(self) -> bool:
        return 200 <= self.status < 300


@dataclass(frozen=True, slots=True)
class ContainerInfo:
    """The result of a container HEAD. `status`, `meta` and `sysmeta` are as in AccountInfo.

    object_count: The objects that its listing has.
    policy_index: The container's storage policy.
    was_deleted: The container's deletion is newer than its last PUT, and it exists only because objects arrived since.
    move: The record of its latest move to another policy, which may have ended.
    shard_generation: The generation of its shard ranges, which sorts as text, or "" unless objstore has sharded it.
    entry_count: All live rows, including noncurrent versions and delete markers. It is at least object_count.
    is_unused: All replicas have responded, and none has a database of this name.
    is_damaged: The status is 503, because too many replicas have lost the database.
    lacks_rows: The settings are known, but too many replicas have lost rows. The counts then mean nothing.
    last_put, last_deletion: The times of the name's last PUT and deletion, which sort as text.
    is_deletion_confirmed: That deletion was not undone, so a container that exists has been created since.
    had_entries: It was_deleted, and has had versions before. Its metadata no longer shows that.
    """

    status: int
    object_count: int = 0
    bytes_used: int = 0
    policy_index: int = 0
    read_acl: str | None = None
    write_acl: str | None = None
    sync_key: str | None = None
    sync_to: str | None = None
    versions: str | None = None
    sharding_state: str = "unsharded"
    was_deleted: bool = False
    meta: Mapping[str, str] = frozendict()
    sysmeta: Mapping[str, str] = frozendict()
    move: BucketMove | None = None
    shard_generation: str = ""
    entry_count: int = 0
    is_unused: bool = field(default=False, compare=False)
    is_damaged: bool = False
    lacks_rows: bool = False
    last_put: str = field(default="", compare=False)
    last_deletion: str = field(default="", compare=False)
    is_deletion_confirmed: bool = False
    had_entries: bool = False

    def __post_init__(self) -> None:
        if self.entry_count < self.object_count:
            object.__setattr__(self, "entry_count", self.object_count)

    @property
    def exists(self) -> bool:
        return 200 <= self.status < 300

    @property
    def is_plain(self) -> bool:
        """Whether the container exists and has no setting that could add a rule to the requests for its objects."""
        return self.sysmeta.keys() <= _BOOKKEEPING and 200 <= self.status < 300 and not (self.versions or self.move)

    @property
    def is_moving(self) -> bool:
        """Whether the container's objects are in two policies."""
        return self.move is not None and self.move.is_running

    @property
    def policy_indexes(self) -> tuple[int, ...]:
        """The policies that may have the container's objects."""
        return self.move.policies if self.move is not None and self.move.is_running else (self.policy_index,)

    @property
    def is_sharded(self) -> bool:
        """Whether the container's rows are in shard containers, or are being moved there."""
        return self.sharding_state in SHARDED_STATES

    @property
    def is_closed(self) -> bool:
        """Whether a deletion of the container is in progress. No object is written to it until that is resolved."""
        return is_true(self.sysmeta.get("closed"))

    @property
    def has_legacy_versions(self) -> bool:
        """Whether X-Versions-Location or X-History-Location keeps replaced objects in another container."""
        return bool(self.sysmeta.get("versions-location") or self.versions)

    @property
    def has_versions(self) -> bool:
        """Whether versioning is enabled or suspended, so that the keys have entries (core/entries.py)."""
        return HAS_ENTRIES in self.sysmeta or self.has_links

    @property
    def has_kept_keys(self) -> bool:
        """Whether the upgrade may have keys left to convert (proxy/adapter/kept_keys.py)."""
        return HAS_KEPT_KEYS in self.sysmeta or self.has_links

    @property
    def has_links(self) -> bool:
        """Whether the upgrade has not begun to convert the bucket's versions. All its keys then count as kept."""
        return bool(self.sysmeta.get(HAS_LINKS))

    def has_replaced(self, earlier: ContainerInfo) -> bool:
        """Returns whether this is a new container, to which a request that the earlier one has admitted does not apply.

        If the deletion was not confirmed, the settings can still show it: a container never loses its versions, and
        changes its policy only by a move.
        """
        if self is earlier or not (self.exists and earlier.exists):
            return False
        has_other_policy = self.policy_index != earlier.policy_index and self.move is None
        was_deleted = self.is_deletion_confirmed and self.last_deletion > earlier.last_deletion
        return was_deleted or has_other_policy or (earlier.has_versions and not self.has_versions)

    @property
    def admission(self) -> str:
        """The last PUT, followed by a space and the earlier confirmed deletion if there is one."""
        is_successor = self.is_deletion_confirmed and self.last_deletion < self.last_put
        return f"{self.last_put} {self.last_deletion}" if is_successor else self.last_put

    def has_outlived(self, admitted: str | None) -> bool:
        """Returns whether the container that admitted a write has been deleted. `admitted` is the write's ADMITTED.

        Such a write was never acknowledged, and does not belong to a later container of this name.
        """
        return self.is_deletion_confirmed and "" < (admitted or "") < self.last_deletion

    @property
    def has_object_lock(self) -> bool:
        """Whether this is a bucket with object lock."""
        return BUCKET_LOCK in self.sysmeta

    @property
    def holds_locks(self) -> bool:
        """Whether this is a bucket with object lock, or has the old forms of such a bucket's kept keys."""
        return BUCKET_LOCK in self.sysmeta or VERSIONS_LOCKED in self.sysmeta

    @property
    def has_snapshots(self) -> bool:
        """Whether this is a bucket with snapshots, or has the old forms of such a bucket's kept keys."""
        return CATALOG in self.sysmeta and bool(catalog_of(self.sysmeta).snapshots)

    @property
    def keeps_versions(self) -> bool:
        """Whether an object that a PUT replaces is kept, in this container or in another one."""
        return self.has_legacy_versions or self.has_object_lock or is_true(self.sysmeta.get("versions-enabled"))


@dataclass(frozen=True, slots=True)
class ObjectInfo:
    """The result of an object HEAD.

    status: The status of the response.
    headers: The stored headers by lower-case name, including system metadata.
    """

    status: int
    headers: Mapping[str, str] = frozendict()
