"""The interfaces between the proxy's handlers and a type of storage policy.

A handler authorizes a request, chooses its timestamp, evaluates its conditions and makes sure that it is listed. A
reader or writer decides what each object server stores, and which responses are enough. Handlers see only whole
objects: sizes, ETags and ranges are always those of the client's body.

A reader or writer serves one object during one request (table.py).
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple, Protocol

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.consistency.times import ReplicaTimes
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.staged_upload import StagedObject, StagedUpload
from objstore.proxy.server.write.update_targets import Headers, RequestPlan

Planner = Callable[[Headers, bytes], RequestPlan]
"""Takes the headers and the body that all servers get, and returns a plan that adds the update targets of each."""


class ObjectReadResult(NamedTuple):
    """The result of a read.

    headers: The headers of an object server's response, by lower-case name. They may be empty if there is no body.
    body: None if no server has a usable copy, in which case `status` gives the reason. The caller must close an
    iterable.
    is_vouched: Is False if the caller must compare a whole key with its listing (policy_types/listing_witness.py).
    lost: With 503, the version on which a quorum of a head() agrees, if the drives have lost all its copies.
    """

    status: int
    headers: dict[str, str]
    body: bytes | Iterable[bytes] | None = None
    is_vouched: bool = True
    lost: ReplicaTimes | None = None

    def close(self) -> None:
        if (close := getattr(self.body, "close", None)) is not None:
            close()

    @property
    def is_found(self) -> bool:
        """Whether the object exists. The status can still be that of a failed condition or range."""
        return self.body is not None


class ObjectReader(Protocol):
    """Reads one object.

    The methods share these options:

    is_newest: Reads the newest version that any server has.
    is_agreed: Forces a quorum read, even if the policy does not have strong consistency.
    """

    def read(
        self, request: BackendRequest, name: str, *, is_newest: bool = False, is_agreed: bool = False
    ) -> ObjectReadResult:
        """Runs a client's GET or HEAD. A long body continues from other servers if one fails.

        name: /account/container/object, for error messages.
        """

    def head(
        self, request: BackendRequest, *, is_newest: bool = False, is_agreed: bool = False, is_thorough: bool = False
    ) -> ObjectReadResult:
        """Runs a HEAD for the proxy itself. With is_thorough, it queries and repairs all primaries."""


class ObjectWriter(Protocol):
    """Changes one object. Each method sends one attempt to all of the object's servers; the handler retries."""

    def put(
        self, planner: Planner, headers: Headers, body: bytes | StagedObject, etag: str, order: WriteOrder
    ) -> ReplicatedWrite:
        """Stores a body that is in memory or staged. The writer adds the headers that describe each server's part."""

    def stage(self, headers: Headers, length: int | None, *, is_strong: bool) -> StagedUpload:
        """Opens the transfer of a body for put().

        headers: The headers of STAGE.
        length: The size of the body, or None if it is unknown.
        is_strong: Forces strong consistency, even if the policy does not have it.
        """

    def post(self, plan: RequestPlan, order: WriteOrder) -> ReplicatedWrite:
        """Replaces the object's metadata."""

    def delete(self, plan: RequestPlan, order: WriteOrder = WriteOrder.BY_DATE) -> ReplicatedWrite:
        """Writes a tombstone."""
