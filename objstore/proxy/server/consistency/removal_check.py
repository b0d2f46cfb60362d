"""Applies the removal check (proxy/authz/removal.py) to a PUT or DELETE in a guarded container.

The check is the condition of a conditional write (conditional_write.py). The write therefore takes effect only if the
object has not changed since it was checked, and a concurrent POST that protects the object cannot be overlooked.
"""

from dataclasses import dataclass

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.http.headers import title
from objstore.core.info import ContainerInfo
from objstore.core.object_lock import Now
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.consistency.times import ReplicaTimes
from objstore.core.wire.object_read import OPEN_EXPIRED
from objstore.core.wire.request import RESERVED_TOO, of_policy
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.removal import ObjectRemoval, is_unavailable, removal_refusal
from objstore.proxy.server.headers import trace_headers
from objstore.proxy.server.policy_types.interface import ObjectReader, ObjectReadResult
from objstore.proxy.server.responses import failure


@dataclass(slots=True)
class RemovalCheck:
    """The check of one request.

    path: The object's path in backend requests.
    own_timestamp: The timestamp that an internal client has supplied, or None.
    now: As in ObjectRemoval.
    stored_at: The timestamp of the body or tombstone that refusal() last found.
    """

    reader: ObjectReader
    path: str
    request: Request
    names: tuple[str, str, str]
    container: ContainerInfo
    policy_index: int
    own_timestamp: Timestamp | None
    now: Now
    stored_at: Timestamp = ZERO

    def refusal(self, read: ObjectReadResult | None = None) -> Response | None:
        """Returns a response if the write is refused or cannot be checked. Without `read`, it reads the object."""
        if is_unavailable(self.container):
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        environ = self.request.environ
        read = read or read_stored(self.reader, self.path, self.policy_index, environ)
        if not is_success(read.status) and read.status != HTTPStatus.NOT_FOUND:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        self.stored_at = ReplicaTimes.of(read.is_found, read.headers).data
        if not read.is_found or self.is_superseded(self.own_timestamp):
            return None
        is_replacement = self.request.method == "PUT"
        return removal_refusal(
            ObjectRemoval(
                self.names, self.container, self.policy_index, read.headers, is_replacement, environ, self.now
            )
        )

    def is_superseded(self, stamp: Timestamp | None) -> bool:
        """Returns whether a write with this timestamp cannot remove anything, because the stored state is as new."""
        return stamp is not None and stamp <= self.stored_at


def read_stored(reader: ObjectReader, path: str, policy_index: int, environ: Environ) -> ObjectReadResult:
    """Reads the headers of an object from a majority of its replicas, whatever the policy's consistency."""
    return reader.head(stored_request(path, policy_index, environ), is_agreed=True)


def stored_request(path: str, policy_index: int, environ: Environ, method: str = "HEAD") -> BackendRequest:
    """Returns the request that reads an object as it is stored."""
    headers = [
        ("Host", environ.get("HTTP_HOST", "localhost")),
        of_policy(policy_index),
        RESERVED_TOO,
        (title(OPEN_EXPIRED), "true"),  # Expiry hides an object, but does not end its protection.
        *trace_headers(environ),
    ]
    return BackendRequest(method, path, headers)
