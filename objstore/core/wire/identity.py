"""The cluster identity that accompanies every request between servers, and its refusal. Pure.

    X-Backend-Objstore-Target: 3f9c0a1b7d2e4c58 10.0.0.2:6200 9b1e44d07a3c5f62

These are the caller's cluster ID, the address that it dialled, and the id of the member that it expects there, if it
knows one. A server of another cluster or member, or one that the rings place at another address, refuses the request:

    507  X-Backend-Objstore-Refused: <reason>

The status is 507 because callers respond to it by using another replica. The right server confirms its identity in its
response to `OPTIONS /`:

    200  X-Backend-Objstore-Cluster: 3f9c0a1b7d2e4c58

See doc/decisions/0028-cluster-and-drive-identity.md.
"""

import hashlib
from collections.abc import Mapping
from functools import lru_cache

from objstore.core.hashing import HashSecrets
from objstore.core.wire.consistency.times import CONSISTENCY
from objstore.core.wire.handshake import CHALLENGE
from objstore.core.wire.protocol import PROTOCOL_HEADER, refusal_of_server

TARGET = "X-Backend-Objstore-Target"
REFUSED = "x-backend-objstore-refused"
CLUSTER = "x-backend-objstore-cluster"

_ID_BYTES = 8
_ITERATIONS = 10_000
"""This takes a few milliseconds, once per process, and slows down the testing of guessed secrets against an ID."""


@lru_cache(maxsize=16)
def cluster_id(secrets: HashSecrets) -> str:
    """Returns 16 hex digits, derived one-way from the hash path secrets, which all nodes share and which never change.

    Drive labels store the result, so the derivation must stay the same in every release.
    """
    material = b"%d:%s%s" % (len(secrets.prefix), secrets.prefix, secrets.suffix)
    return hashlib.pbkdf2_hmac("sha256", material, b"objstore cluster id", _ITERATIONS, _ID_BYTES).hex()


def target_header(cluster: str, address: str, node_id: str) -> tuple[str, str]:
    """Returns the header. `address` is host:port as in the ring."""
    return TARGET, f"{cluster} {address} {node_id}".rstrip()


def other_protocol(headers: Mapping[str, str]) -> str:
    """Returns why the release of a server is refused, or "", given the headers of its response to `OPTIONS /`.

    A server that states no protocol number is Swift's, unless it sends one of the headers of an earlier release.
    """
    is_objstore = any(name in headers for name in (PROTOCOL_HEADER, CHALLENGE, CLUSTER, CONSISTENCY))
    return refusal_of_server(headers.get(PROTOCOL_HEADER)) if is_objstore else ""


def parse_target(value: str) -> tuple[str, str]:
    """Returns the cluster ID and the address. Fields that a later release may append are ignored."""
    cluster, _, rest = value.partition(" ")
    return cluster, rest.partition(" ")[0]


def target_node(value: str) -> str:
    """Returns the id of the member that the caller expects, or "" if it names none."""
    return "".join(value.split(" ")[2:3])
