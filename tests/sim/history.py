"""The history of the clients' writes, and the rules that determine which states it allows.

Every write has a unique timestamp, which the client supplies. Its outcome is one of:

    acknowledged  the response was a success
    refused       the response (4xx) states that nothing was done
    unknown       the response was 5xx, truncated or missing, so the write may have taken effect or may do so later

The final state must be that of the newest acknowledged write, or of a newer write whose outcome is unknown.
"""

from dataclasses import dataclass, field
from enum import Enum

from objstore.core.timestamp import Timestamp


class Fate(Enum):
    ACKNOWLEDGED = "acknowledged"
    REFUSED = "refused"
    UNKNOWN = "unknown"


@dataclass
class Write:
    """One write.

    content: The body of a PUT.
    tag: The metadata value of a POST or PUT.
    delete_at_s: The expiry in wall-clock seconds, or 0 for none.
    is_begun: Whether the request has left its client. Its outcome is unknown until the response arrives.
    """

    method: str
    path: str
    timestamp: Timestamp
    content: bytes = b""
    etag: str = ""
    tag: str = ""
    delete_at_s: int = 0
    fate: Fate = Fate.UNKNOWN
    status: int = 0

    def __str__(self) -> str:
        size, fate = len(self.content), self.fate.value
        return f"{self.method} {self.path} @{self.timestamp.internal} {size} B {fate} {self.status}"


@dataclass
class History:
    writes: list[Write] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)

    def of(self, path: str, *methods: str) -> list[Write]:
        return [write for write in self.writes if write.path == path and (not methods or write.method in methods)]

    def possible(self, path: str) -> list[Write]:
        """Returns the PUTs and DELETEs that may be the newest. The name may also never have existed, if the result is
        empty or has only writes of unknown outcome."""
        return _last_words(self.of(path, "PUT", "DELETE"))

    def possible_posts(self, path: str, after: Timestamp) -> list[Write]:
        """Returns the POSTs that may be the newest since a PUT."""
        return _last_words([write for write in self.of(path, "POST") if write.timestamp > after])

    def is_sure(self, path: str, *methods: str) -> bool:
        """Returns whether any write with one of these methods was acknowledged."""
        return any(write.fate is Fate.ACKNOWLEDGED for write in self.of(path, *methods))


def _last_words(writes: list[Write]) -> list[Write]:
    known = [write for write in writes if write.fate is not Fate.REFUSED]
    sure = [write.timestamp for write in known if write.fate is Fate.ACKNOWLEDGED]
    newest = max(sure, default=None)
    return [write for write in known if newest is None or write.timestamp >= newest]
