"""The two sides of a copy: a Source, from which versions are read, and a Target, which stores them."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from enum import Enum
from typing import Protocol

from objstore.client.copying.version import ListedObject, ObjectVersion
from objstore.client.errors import ClientError


class SourceUnavailable(ClientError):
    """The source cannot provide a version or its body now, for example because it was replaced meanwhile."""


class Source(Protocol):
    """One bucket. All methods raise SourceUnavailable, and none returns a state that is older than the call."""

    def versions(self, key: str) -> Sequence[ObjectVersion]:
        """Returns the versions and delete markers of a key, oldest first."""

    def version(self, key: str, version_id: str) -> ObjectVersion | None:
        """Returns one version, which is a removal if a tombstone proves that. None means that nothing is known."""

    def open(self, version: ObjectVersion, span: range | None = None) -> AbstractContextManager[Iterable[bytes]]:
        """Opens the body of exactly this version, or a range of its bytes that is not empty.

        The iteration raises SourceUnavailable instead of ending early.
        """


class Outcome(Enum):
    APPLIED = "applied"
    PRESENT = "present"
    """The target already had this state or a newer one, so nothing has changed."""
    REFUSED = "refused"
    """This version cannot be copied until something is corrected. Other keys are not affected."""
    UNAVAILABLE = "unavailable"
    """The target or the source has failed, and the change may or may not have been applied. It must be sent again."""


@dataclass(frozen=True, slots=True)
class ChangeResult:
    """reason: Why the change is not done, in one line without secrets."""

    outcome: Outcome
    reason: str = ""

    @property
    def is_done(self) -> bool:
        return self.outcome in (Outcome.APPLIED, Outcome.PRESENT)


APPLIED, PRESENT = ChangeResult(Outcome.APPLIED), ChangeResult(Outcome.PRESENT)


@dataclass(frozen=True, slots=True)
class TargetFacts:
    """keeps_ids: The target is an objstore cluster, whose versions have the ids and times of the source."""

    is_versioned: bool
    has_object_lock: bool = False
    keeps_ids: bool = False


class Target(Protocol):
    """One bucket in another store, for green threads."""

    def check(self) -> TargetFacts:
        """Raises ClientError, with a message for the operator, unless the bucket exists and accepts the credentials."""

    def apply(self, changes: Sequence[ObjectVersion], source: Source) -> list[ChangeResult]:
        """Brings each version into the given state, and returns one result for each. Failures are returned.

        A change may be repeated. The target works on several keys at once, and streams large bodies. Unless it keeps
        ids, only one call at a time may name a key, and a version that arrives after a newer one of its key causes
        that one to be sent again.
        """

    def listing(self, prefix: str = "", after: str = "") -> Iterator[ListedObject]:
        """Yields the versions of the keys after `after`, by key and then newest first. Raises ClientError."""

    def close(self) -> None: ...


class KeyLedger(Protocol):
    """Durable storage for what was written to one target that assigns its own ids. It has one text for each key.

    Both methods raise SourceUnavailable. A read must return the last write, even if another node has made it.
    """

    def read(self, key: str) -> str:
        """Returns the text, or '' if there is none."""

    def write(self, key: str, text: str) -> None:
        """Replaces the text. An empty text removes the entry."""


@dataclass(frozen=True, slots=True)
class MeteredSource:
    """A Source that calls `meter` with the size of each piece of a body. A bandwidth limit waits in that call."""

    source: Source
    meter: Callable[[int], None]

    def versions(self, key: str) -> Sequence[ObjectVersion]:
        return self.source.versions(key)

    def version(self, key: str, version_id: str) -> ObjectVersion | None:
        return self.source.version(key, version_id)

    @contextmanager
    def open(self, version: ObjectVersion, span: range | None = None) -> Iterator[Iterable[bytes]]:
        with self.source.open(version, span) as pieces:
            yield map(self._metered, pieces)

    def _metered(self, piece: bytes) -> bytes:
        self.meter(len(piece))
        return piece
