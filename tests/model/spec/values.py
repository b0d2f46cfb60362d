"""The values of the model."""

from dataclasses import dataclass, field
from hashlib import md5
from typing import NamedTuple

S3, SWIFT = "s3", "swift"
ENABLED, SUSPENDED = "Enabled", "Suspended"
GOVERNANCE, COMPLIANCE = "GOVERNANCE", "COMPLIANCE"
NULL, STANDARD = "null", "STANDARD"


class Refused(Exception):
    """The request must fail with this status and, in the S3 API, with this code. It changes nothing."""

    def __init__(self, status: int, code: str = "") -> None:
        self.status, self.code = status, code


class Unspecified(Exception):
    """The manual does not determine the result in this state, or the step refers to nothing. It is not sent."""


class Id(NamedTuple):
    """Stands for an id that the store chooses. The same label must always be the same id.

    is_local: The sites may differ, as in the Swift API's id of a null version.
    """

    label: str
    is_local: bool = False


class Moment(NamedTuple):
    """The day, and the number of the operation. Each day's operations are later in the day than all earlier ones."""

    day: int
    tick: int


NEVER = Moment(-1, 0)


class Retention(NamedTuple):
    mode: str
    until: Moment


@dataclass
class Version:
    """An object, one of its versions, or a delete marker, whose body is None.

    is_null: Its id in the S3 API is null.
    is_plain: It was written without versioning and has not been replaced, so its id in the Swift API is null too.
    changed: When each attribute that replication merges was last set.
    archived: When it ceased to be plain.
    posted: Its last change while it was plain.
    shares_body: It was restored without a copy of its body.
    is_expiry: It is a delete marker that a lifecycle rule has added while the bucket was replicated.
    """

    label: str
    written: Moment
    body: bytes | None = None
    part_sizes: tuple[int, ...] = ()
    meta: str | None = None
    tag: str | None = None
    storage_class: str = STANDARD
    retention: Retention | None = None
    hold: bool = False
    is_null: bool = False
    is_plain: bool = False
    is_replica: bool = False
    shares_body: bool = False
    is_expiry: bool = False
    archived: Moment = NEVER
    posted: Moment = NEVER
    restores: str | None = None
    changed: dict[str, Moment] = field(default_factory=dict)

    @property
    def is_marker(self) -> bool:
        return self.body is None

    @property
    def size(self) -> int:
        return len(self.body or b"")

    @property
    def etag(self) -> str:
        if not self.part_sizes:
            return md5(self.body).hexdigest()
        ends = [sum(self.part_sizes[: number + 1]) for number in range(len(self.part_sizes))]
        parts = [self.body[end - size : end] for end, size in zip(ends, self.part_sizes, strict=True)]
        return f"{md5(b''.join(md5(each).digest() for each in parts)).hexdigest()}-{len(parts)}"

    def id(self, api: str) -> Id | str:
        return NULL if self.is_plain or (self.is_null and api == S3) else Id(self.label, self.is_null)

    def is_retained(self, now: Moment) -> bool:
        return self.retention is not None and self.retention.until > now

    def is_locked(self, now: Moment, *, bypass: bool = False) -> bool:
        return self.hold or (self.is_retained(now) and not (bypass and self.retention.mode == GOVERNANCE))


@dataclass
class Upload:
    """An unfinished multipart upload. `version` has the attributes that the object will get."""

    label: str
    key: str
    version: Version
    parts: dict[int, bytes] = field(default_factory=dict)


@dataclass(frozen=True)
class Rule:
    """A lifecycle rule. The periods are in days, and transitions go to the class COLD."""

    prefix: str = ""
    tag: str | None = None
    larger_than: int | None = None
    expire: int | None = None
    markers: bool = False
    noncurrent: int | None = None
    keep: int | None = None
    abort: int | None = None
    transition: int | None = None
    noncurrent_transition: int | None = None


@dataclass
class Trash:
    """It covers the versions that were written after `since` and replaced before `until`."""

    days: int
    since: Moment
    until: Moment | None = None
    owns_versioning: bool = False


def body_of(data: int, size: int) -> bytes:
    """Returns a body in which every range is particular to `data`."""
    return b"".join(b"%d@%d;" % (data, place) + bytes(min(size, 500)) for place in range(size // 500 + 1))[:size]
