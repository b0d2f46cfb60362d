"""The rules of S3's object lock, and the form in which locks are stored. Pure. See doc/decisions/0034-object-lock.md.

    a bucket                 X-Container-Sysmeta-Objstore-Lock          enabled | GOVERNANCE 30 Days
    its kept keys' container X-Container-Sysmeta-Objstore-Locked        true
    its account              X-Account-Sysmeta-Objstore-Locks           true
    a version                X-Object-Transient-Sysmeta-S3-Lock         COMPLIANCE 1893456000000 ON

The fields of a version's lock are the mode, the end of the retention in Unix milliseconds, and the legal hold. A field
that is not set is `-`.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from objstore.core.errors import DomainError
from objstore.core.http.headers import environ_key
from objstore.core.uploads import UPLOAD_ID, is_id
from objstore.core.version_names import LINK_TARGET

GOVERNANCE, COMPLIANCE = MODES = ("GOVERNANCE", "COMPLIANCE")
ON, OFF = "ON", "OFF"
DAYS, YEARS = "Days", "Years"
PERIOD_MAX = {DAYS: 36_500, YEARS: 100}

BUCKET_LOCK, VERSIONS_LOCKED, ACCOUNT_LOCKS = "objstore-lock", "objstore-locked", "objstore-locks"
"""The names of the system metadata of a bucket, of the hidden container of its kept keys and of its account."""
LOCK = "x-object-transient-sysmeta-s3-lock"
LOCK_KEY = environ_key(LOCK)
REQUESTED_LOCK_KEY = environ_key("x-object-sysmeta-objstore-requested-lock")
"""The lock that a PUT requests, in the format of LOCK. The record of a multipart upload stores it under this name, so
that the record itself is not locked. The object layer turns it into LOCK."""

ENABLED = "enabled"
_UNSET = "-"
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND = timedelta(milliseconds=1)
_LATEST_MS = 253_402_300_799_999
"""The end of the year 9999."""
_stored_lock = re.compile(rf"(?:- -|({GOVERNANCE}|{COMPLIANCE}) ([0-9]{{1,15}})) (-|{ON}|{OFF})").fullmatch
_stored_default = re.compile(rf"({GOVERNANCE}|{COMPLIANCE}) ([0-9]{{1,5}}) ({DAYS}|{YEARS})").fullmatch

Now = Callable[[], float]
"""Returns the time in Unix seconds. It may send requests, so the rules call it only if the time matters."""


class LockRefused(DomainError):
    """A request conflicts with object lock. `code` is the S3 error code, and the message is for the client."""

    def __init__(self, code: str, reason: str) -> None:
        super().__init__(reason)
        self.code = code


@dataclass(frozen=True, slots=True)
class Retention:
    mode: str
    until_ms: int

    @property
    def until(self) -> str:
        """The end in ISO 8601, with milliseconds only if there are any."""
        moment = _EPOCH + self.until_ms * _MILLISECOND
        return moment.isoformat(timespec="milliseconds" if self.until_ms % 1000 else "seconds").replace("+00:00", "Z")

    def has_ended(self, now_s: float) -> bool:
        return now_s * 1000 >= self.until_ms

    def objection(self, now: Now, *, bypasses: bool) -> str | None:
        """Returns why the retention is still binding, or None. `bypasses` lifts governance mode."""
        if (bypasses and self.mode == GOVERNANCE) or self.has_ended(now()):
            return None
        why = f"The version is retained in {self.mode.lower()} mode until {self.until}."
        if self.mode == COMPLIANCE:
            return why
        return (
            f"{why} Overriding that needs an S3 request with x-amz-bypass-governance-retention, and the permission "
            "s3:BypassGovernanceRetention."
        )


@dataclass(frozen=True, slots=True)
class VersionLock:
    """The lock of one version. `hold` is ON, OFF, or "" if a legal hold was never set."""

    retention: Retention | None = None
    hold: str = ""

    @classmethod
    def load(cls, text: str | None) -> VersionLock:
        """Parses the stored form. A value that cannot be parsed counts as a legal hold, which a client can release."""
        if not text:
            return cls()
        found = _stored_lock(text)
        if found is None:
            return cls(hold=ON)
        mode, until_ms, hold = found.groups()
        return cls(Retention(mode, min(int(until_ms), _LATEST_MS)) if mode else None, hold.strip(_UNSET))

    def dump(self) -> str:
        retention = f"{self.retention.mode} {self.retention.until_ms}" if self.retention else f"{_UNSET} {_UNSET}"
        return f"{retention} {self.hold or _UNSET}"

    def objection(self, now: Now, *, bypasses: bool = False) -> str | None:
        """Returns why the version must be kept as it is, or None."""
        if self.hold == ON:
            return "The version is under a legal hold."
        return self.retention.objection(now, bypasses=bypasses) if self.retention is not None else None


@dataclass(frozen=True, slots=True)
class LockChange:
    """A change of a version's legal hold or, if `hold` is "", of its retention. A retention of None removes it."""

    retention: Retention | None = None
    hold: str = ""

    def applied_to(self, lock: VersionLock, now: Now, *, bypasses: bool) -> VersionLock:
        """Returns the changed lock. Raises LockRefused if a binding retention would end earlier or change its mode."""
        if self.hold:
            return replace(lock, hold=self.hold)
        old, new = lock.retention, self.retention
        if old is not None and (new is None or new.mode != old.mode or new.until_ms < old.until_ms):
            why = old.objection(now, bypasses=bypasses)
            if why is not None:
                raise LockRefused("AccessDenied", f"The retention can only be extended, in the same mode. {why}")
        return replace(lock, retention=new)


@dataclass(frozen=True, slots=True)
class DefaultRetention:
    """The retention of the new versions of a bucket that request none. `unit` is DAYS or YEARS."""

    mode: str
    count: int
    unit: str

    @classmethod
    def load(cls, text: str) -> DefaultRetention | None:
        """Parses a bucket's BUCKET_LOCK. Returns None if the bucket has no default."""
        found = _stored_default(text)
        return None if found is None else cls(found[1], int(found[2]), found[3])

    def dump(self) -> str:
        return f"{self.mode} {self.count} {self.unit}"

    def starting_at(self, now_s: float) -> Retention:
        """Returns the retention of a version that is written now. Years are calendar years."""
        start = _EPOCH + timedelta(seconds=now_s)
        if self.unit == DAYS:
            end = start + timedelta(days=self.count)
        else:
            # Counting from the first of the month turns 29 February into 1 March where necessary.
            end = start.replace(year=start.year + self.count, day=1) + timedelta(days=start.day - 1)
        return Retention(self.mode, (end - _EPOCH) // _MILLISECOND)


def parse_date(text: str) -> int:
    """Converts an ISO 8601 date to Unix milliseconds. A date without a zone is in UTC. Raises ValueError."""
    moment = datetime.fromisoformat(text.strip().upper())
    until_ms = ((moment if moment.tzinfo else moment.replace(tzinfo=UTC)) - _EPOCH) // _MILLISECOND
    if not 0 <= until_ms <= _LATEST_MS:
        raise ValueError(f"{text!r} is not in the years 1970 to 9999")
    return until_ms


def check_lockable(header: Callable[[str], str | None]) -> None:
    """Raises LockRefused for an object whose content is in other objects, which its lock would not protect.

    The parts of a multipart upload are an exception, because no client can name them.
    """
    is_manifest = header("x-static-large-object") and not is_id(header(UPLOAD_ID) or "")
    is_link = header("x-symlink-target") or header(LINK_TARGET)
    if is_manifest or is_link or header("x-object-manifest"):
        raise LockRefused(
            "InvalidRequest",
            "A symlink or a large object of the Swift API cannot be locked, because its content is in other objects. "
            "Upload the content in one request, or as an S3 multipart upload.",
        )


def lock_of(headers: Mapping[str, str]) -> VersionLock:
    """Returns the lock in a version's stored headers."""
    return VersionLock.load(headers.get(LOCK))
