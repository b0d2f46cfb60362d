"""The common part of calls that share an upgraded connection, but look like a PeerConnection to their caller."""

from collections.abc import Sequence

from objstore.http.client.connection import ResponseSource
from objstore.runtime.concurrency.watch import ManualWatch, wait_any_readable


class SharedCall:
    """A call whose response has no body, and is delivered by the reader of the connection through `watch`.

    A subclass adds send_request(), try_read_head() and is_quiet.
    """

    __slots__ = ("watch",)

    watch: ManualWatch
    is_reused = True
    has_answer_begun = False

    def wait_for_head(self, deadline_s: float, others: Sequence[ResponseSource] = ()) -> bool:
        return wait_any_readable([self.watch, *[other.watch for other in others]], deadline_s)

    def read_all(self, limit_bytes: int, timeout_s: float) -> bytes:
        return b""

    def release(self) -> None:
        """Does nothing, because other calls continue to use the connection."""

    def close(self) -> None:
        """Gives up the response. The connection stays open."""

    def abort(self) -> None:
        self.close()
