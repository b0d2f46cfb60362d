"""The reconciler's pure rules: parsing queue entries, choosing a container's policy, and comparing two copies.

    account    .misplaced_objects
    container  the hour of the write, such as 1795237200
    row        2:/AUTH_a/c/o, content type application/x-put or application/x-delete, etag: the row's created_at

The reconciler derives its timestamps from that of the write by adding an offset: 1 for the tombstones of the old copy,
2 for the removal of the entry, and 3 for the moved object. Any later write by a client therefore wins over all of them.
See doc/formats/databases.md.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import Enum

from objstore.backend.consistency.quorum import majority
from objstore.core.timestamp import TICKS_PER_SECOND, ZERO, InvalidTimestamp, Timestamp, decode
from objstore.core.wire.container_info import known_policy
from objstore.core.wire.object_read import CHANGED
from objstore.http.status import HTTPStatus, is_success

HOUR_S = 3600
PUT_TYPE, DELETE_TYPE = "application/x-put", "application/x-delete"
TOMBSTONE_OFFSET, POP_OFFSET, MOVE_OFFSET = 1, 2, 3

_NOT_MOVED = frozenset({
    "accept-ranges", "connection", "content-length", "date", "keep-alive", "last-modified", "server", "trailer",
    "transfer-encoding", "x-openstack-request-id", "x-timestamp", "x-trans-id",
})  # fmt: skip


@dataclass(frozen=True, slots=True)
class MisplacedEntry:
    """One entry of the queue.

    queue: The queue container that holds the entry.
    name: The name of the entry's row.
    at: The timestamp of the write that went to `policy_index`.
    recorded_at: The timestamp of the row. A later row with the same name survives the removal of this one.
    """

    queue: str
    name: str
    policy_index: int
    account: str
    container: str
    obj: str
    at: Timestamp
    recorded_at: Timestamp
    is_delete: bool

    @property
    def path(self) -> str:
        return f"/v1/{self.account}/{self.container}/{self.obj}"

    @property
    def pop_at(self) -> Timestamp:
        return later(self.recorded_at, POP_OFFSET)


def entry_of(queue: str, row: Mapping[str, object]) -> MisplacedEntry | None:
    """Parses a row of a JSON listing. Returns None if the row is not an entry."""
    name, etag, kind = str(row.get("name", "")), str(row.get("hash", "")), str(row.get("content_type", ""))
    index, colon, path = name.partition(":")
    parts = path.split("/", 3)
    if not colon or not _is_index(index) or len(parts) != 4 or parts[0] or not all(parts[1:]):
        return None
    if kind not in (PUT_TYPE, DELETE_TYPE):
        return None
    try:
        at = max(decode(etag))
        recorded_at = max(at, _listed_at(str(row.get("last_modified", ""))))
    except ValueError:
        return None
    _, account, container, obj = parts
    return MisplacedEntry(queue, name, int(index), account, container, obj, at, recorded_at, kind == DELETE_TYPE)


def queue_container(at: Timestamp) -> str:
    """Returns the name of the queue container for a write with this timestamp."""
    return str(int(at.seconds) // HOUR_S * HOUR_S)


def queue_names(now: Timestamp, listed: Sequence[str]) -> list[str]:
    """Returns the queue containers to list, oldest first.

    These are the ones in the account's listing, and those of the current and the previous hour, which may not have been
    reported to the account yet.
    """
    hour = int(queue_container(now))
    return sorted({str(hour), str(max(0, hour - HOUR_S)), *filter(_is_index, listed)}, key=int)


def entry_name(policy_index: int, account: str, container: str, obj: str) -> str:
    return f"{policy_index}:/{account}/{container}/{obj}"


def later(at: Timestamp, offset: int) -> Timestamp:
    return Timestamp(at.ticks, at.offset + offset)


def claim_of(status: int, headers: Mapping[str, str]) -> int | None:
    """Returns the policy that a container replica reports, or None if the replica does not know it.

    A missing database is no evidence for policy 0, although its 404 response names that policy.
    """
    return known_policy(headers) if is_success(status) or status == HTTPStatus.NOT_FOUND else None


def policy_of(claims: Iterable[int | None]) -> int | None:
    """Returns the container's policy if a majority of its primaries report one, and all that do agree.

    Otherwise returns None. Replicas that disagree first have to converge by replication.
    """
    reported = list(claims)
    known = [index for index in reported if index is not None]
    return known[0] if len(known) >= majority(len(reported)) and len(set(known)) == 1 else None


class ReconcileStep(Enum):
    """The next step for a misplaced object."""

    MOVE = "moved"
    """Copy the object, and then delete the old copy."""
    DELETE_OLD = "superseded"
    """The right policy has the object or a newer version, so only the old copy has to be deleted."""
    POP = "nothing_to_do"
    DROP = "dropped"
    """The object has been missing for so long that it will not be found."""
    LATER = "missing"
    FAIL = "failures"


@dataclass(frozen=True, slots=True)
class PolicyCopy:
    """The state of an object in one policy. `timestamp` is that of the object or its tombstone, or ZERO if unknown."""

    status: int
    timestamp: Timestamp = ZERO

    @classmethod
    def of(cls, status: int, headers: Mapping[str, str]) -> PolicyCopy:
        try:
            return cls(status, Timestamp.parse(headers.get(CHANGED, "") or ZERO.internal))
        except InvalidTimestamp:
            return cls(HTTPStatus.BAD_GATEWAY)

    @property
    def is_there(self) -> bool:
        return is_success(self.status)

    @property
    def is_conclusive(self) -> bool:
        return self.is_there or self.status == HTTPStatus.NOT_FOUND


def step_for(
    entry: MisplacedEntry, right: PolicyCopy, wrong: PolicyCopy, age_s: float, reclaim_age_s: float
) -> ReconcileStep:
    """Decides the next step for a write that went to the wrong policy.

    right, wrong: The state of the newest replica in each policy.
    """
    if not (right.is_conclusive and wrong.is_conclusive):
        return ReconcileStep.FAIL
    # A moved object keeps the ticks of the original.
    if wrong.is_there:
        if right.timestamp.ticks > wrong.timestamp.ticks:
            return ReconcileStep.DELETE_OLD
        if wrong.timestamp < entry.at:
            return _missing(age_s, reclaim_age_s)  # This copy is older. The current one may be on a node that is down.
        return ReconcileStep.MOVE
    if right.timestamp.ticks >= entry.at.ticks:
        return ReconcileStep.DELETE_OLD  # It was moved or overwritten. A replica that is down needs the tombstone.
    if wrong.timestamp >= entry.at:
        return ReconcileStep.POP  # It was deleted in the wrong policy, and that DELETE has its own entry.
    return _missing(age_s, reclaim_age_s)


def moved_headers(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers for the PUT of the copy, given those of the GET. Names are in lower case."""
    return {
        name: value for name, value in headers.items() if name not in _NOT_MOVED and not name.startswith("x-backend-")
    }


def _missing(age_s: float, reclaim_age_s: float) -> ReconcileStep:
    return ReconcileStep.DROP if age_s > reclaim_age_s else ReconcileStep.LATER


def _listed_at(text: str) -> Timestamp:
    """Parses the last_modified value of a listing. Raises ValueError."""
    moment = datetime.fromisoformat(text).replace(tzinfo=UTC)
    whole = int(moment.replace(microsecond=0).timestamp())
    return Timestamp(whole * TICKS_PER_SECOND + moment.microsecond // 10)


def _is_index(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) <= 18
