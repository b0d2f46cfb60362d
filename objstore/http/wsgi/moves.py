"""The service through which daemons move a container or an object to another policy (proxy/server/mover/service.py)."""

from enum import Enum
from typing import NamedTuple, Protocol

from objstore.core.bucket_move import BucketMove
from objstore.core.info import ContainerInfo
from objstore.core.object_row import ObjectRow
from objstore.core.stubs import Names, Stub
from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.environ import Environ

MOVES = "objstore.moves"
"""The environ key of the MoveService. Only InternalClient.services() has it."""


class StoredRecord(NamedTuple):
    """The state of a container in a quorum read. `usage` has the (objects, bytes) of each policy."""

    info: ContainerInfo
    deleted_at: Timestamp
    usage: dict[int, tuple[int, int]]


class ConversionResult(Enum):
    """The values are the names of the daemons' counters."""

    CONVERTED = "converted"
    UNCHANGED = "unchanged"
    MISSING = "missing"
    """The listing has an object that neither policy has. It may be on a node that is down."""


class ConvertedName(NamedTuple):
    result: ConversionResult
    size_bytes: int = 0


class MoveService(Protocol):
    """Every method raises DomainError if servers are unavailable."""

    def read(self, environ: Environ, account: str, container: str) -> StoredRecord:
        """Reads a container, which need not exist."""

    def store(self, environ: Environ, account: str, container: str, seen: StoredRecord, move: BucketMove) -> None:
        """Stores the record that follows `seen`. It has no effect if the container has gone further in the meantime."""

    def direct_hidden(self, environ: Environ, account: str, bucket: str, policy_index: int) -> bool:
        """Sends a bucket's hidden containers towards a policy. Returns whether all of them have arrived there."""

    def convert(
        self, environ: Environ, names: tuple[str, str, str], source: int, target: int, row: ObjectRow | None
    ) -> ConvertedName:
        """Leaves a name's current state in `target`, and no object in `source`. `row` is the name's row, if known."""

    def transition(self, environ: Environ, names: Names, written: Timestamp | None, storage_class: str) -> bool:
        """Gives an object a storage class that has a policy. Returns False if a client has replaced or deleted it.

        written: The timestamp of the object's body, or None for whichever object has the name.
        """

    def settle(self, environ: Environ, owner: Names, stub: Stub) -> bool:
        """Deletes a body that is older than reclaim_age if no stub refers to it, and returns whether it did."""
