"""The domain errors that the lower layers raise. They carry fields but no status codes, which http/wsgi/errors.py
assigns.

Expected outcomes are returned as values. An error from this module ends the request or the job in which it occurs.
"""

from objstore.core.timestamp import Timestamp

STORE_FULL = (
    "The store is full. Delete objects or add drives, and then try again. "
    "A new drive helps once the first data has moved to it; objstore status shows when."
)
"""The message of a 507 in both APIs."""


class DomainError(Exception):
    """The base class of the store's own errors."""


class BadRequest(DomainError):
    """The caller sent an invalid request. `reason` is shown to the caller."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


class InvalidName(BadRequest):
    """A path or name is not UTF-8, or has a part that is not allowed."""


class BodyTooLarge(DomainError):
    def __init__(self, limit_bytes: int) -> None:
        super().__init__(f"the body is longer than {limit_bytes} bytes")
        self.limit_bytes = limit_bytes


class EtagMismatch(DomainError):
    """A complete body does not match the ETag that the client sent."""

    def __init__(self, stated_etag: str, etag: str) -> None:
        super().__init__(f"the body's ETag is {etag}, but the request specified {stated_etag}")
        self.etag = etag


class ClientDisconnected(DomainError):
    """The client disconnected before it had sent the whole body."""


class ClientTooSlow(DomainError):
    """The client did not send its request within the timeout."""


class NotFound(DomainError):
    """Nothing is stored under the name. `timestamp` is the time of its deletion, if that is known."""

    def __init__(self, name: str, timestamp: Timestamp | None = None) -> None:
        super().__init__(f"{name!r}: not found")
        self.name = name
        self.timestamp = timestamp


class Conflict(DomainError):
    """The stored version is at least as new as the request. `timestamp` is that of the stored version."""

    def __init__(self, name: str, timestamp: Timestamp) -> None:
        super().__init__(f"{name!r}: already at {timestamp.internal}")
        self.name = name
        self.timestamp = timestamp


class Promised(Conflict):
    """A conditional write with a later timestamp holds a promise that excludes older writes. `timestamp` is its own."""


class KeyPromised(Promised):
    """The promise of a key has expired, and its write must be completed or withdrawn before an entry is removed."""


class LostPromise(DomainError):
    """The promise to a conditional write has lapsed: an older write changed the object, or the write took too long."""

    def __init__(self, name: str) -> None:
        super().__init__(f"{name!r}: the promise for this conditional write is no longer valid")
        self.name = name


class NameCollision(DomainError):
    """Another name with the same hash is stored at this location. MD5 allows this, but it has never been observed."""

    def __init__(self, name: str) -> None:
        super().__init__(f"{name!r}: another name with the same hash is stored at this location")
        self.name = name


class UnknownPolicy(DomainError):
    def __init__(self, index: str) -> None:
        super().__init__(f"no storage policy {index!r}")
        self.index = index


class DeviceUnavailable(DomainError):
    """The drive is unavailable: it is not mounted, is not a directory, or was rejected by the caller's checks."""

    def __init__(self, device: str, reason: str) -> None:
        super().__init__(f"{device}: {reason}")
        self.device = device
        self.reason = reason


class InsufficientStorage(DeviceUnavailable):
    """The drive is present but cannot store the data, because it is full, read-only or failing."""


class DriveFull(InsufficientStorage):
    """The drive works, but has no free blocks or inodes, or has reached fallocate_reserve."""


class LockTimeout(DomainError):
    def __init__(self, path: str, waited_s: float) -> None:
        super().__init__(f"{path}: lock not acquired within {waited_s:g} s")
        self.path = path
        self.waited_s = waited_s


class PowerMismatch(DomainError):
    """A drive numbers its partitions by another partition power than the caller, until both have the same ring."""

    def __init__(self, place: str, power: int, expected: int) -> None:
        super().__init__(f"{place} has the partition power {power}, not {expected}; waiting for the same ring")


class StagedBodyMissing(DomainError):
    """A write names a staged body that has been released, or that a restart of the server has lost."""


class Corrupt(DomainError):
    """Data on disk differs from what was written. The code that raises this has already quarantined the path."""

    def __init__(self, path: str, reason: str) -> None:
        super().__init__(f"{path}: {reason}")
        self.path = path
        self.reason = reason


class Damaged(DomainError):
    """A request needs stored data that is lost or damaged, and has found no intact copy.

    subject: What is damaged, in words that a client may see, such as "The object".
    """

    def __init__(self, subject: str) -> None:
        super().__init__(f"{subject} is damaged, and too few intact copies remain. An operator can run objstore check.")


class RetryNeeded(DomainError):
    """A request has failed for a passing reason. The message tells the client of either API what that was."""


class ClocksUnavailable(DomainError):
    """Too few servers have reported their time to decide whether a deadline has passed."""
