"""Change tokens on the wire: the check whether partitions have changed since they were last compared.

It applies to objects, containers and accounts. A REPLICATE that compares a partition or a
database (replicate_objects.py, replicate_database.py) can request the change token of the peer's partition:

    > X-Backend-Objstore-Stamp: yes
    < X-Backend-Objstore-Stamp: <32 hexadecimal digits>      taken before the response was built; zeros mean none

A replicator that has cached the tokens of many partitions then checks them all in one request:

    > REPLICATE /device/partition                            the first of the partitions
    > Content-Type: application/x-objstore-stamps
    > 16 bytes                                               the BLAKE2b of the cached tokens, concatenated
    > 4 bytes each                                           at most PARTITIONS_MAX partitions, little-endian

    < 204                                                    all tokens are unchanged
    < 200, the same Content-Type                             the current tokens of these partitions, 16 bytes each
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from hashlib import blake2b
from typing import NamedTuple

from objstore.core.change_tokens import TOKEN_BYTES, UNSTABLE, is_same
from objstore.core.errors import BadRequest
from objstore.core.http.headers import title
from objstore.core.wire.header_values import Header

CONTENT_TYPE = "application/x-objstore-stamps"
CHANGE_TOKEN = "x-backend-objstore-stamp"
WANTED = (title(CHANGE_TOKEN), "yes")
PARTITIONS_MAX = 4096
"""The most partitions in one request, so that the response is quick."""
_NUMBER_BYTES = 4
REQUEST_BYTES = TOKEN_BYTES + PARTITIONS_MAX * _NUMBER_BYTES


def is_token_requested(header: Header) -> bool:
    return header(CHANGE_TOKEN) is not None


def token_in(headers: Mapping[str, str]) -> bytes:
    """Returns the token in a response, or UNSTABLE if it is missing or invalid."""
    try:
        token = bytes.fromhex(headers.get(CHANGE_TOKEN, ""))
    except ValueError:
        return UNSTABLE
    return token if len(token) == TOKEN_BYTES else UNSTABLE


def is_request(header: Header) -> bool:
    """Returns whether a REPLICATE is a check of many partitions' tokens."""
    return header("content-type") == CONTENT_TYPE


class ChangeTokenQuery(NamedTuple):
    digest: bytes
    partitions: list[int]

    @classmethod
    def about(cls, remembered: Mapping[int, bytes]) -> ChangeTokenQuery:
        """Builds the query from the cached tokens, keyed by partition."""
        return cls(_digest(remembered.values()), list(remembered))

    def encode(self) -> bytes:
        return self.digest + b"".join([number.to_bytes(_NUMBER_BYTES, "little") for number in self.partitions])

    @classmethod
    def parse(cls, body: bytes) -> ChangeTokenQuery:
        """Parses a request body. Raises BadRequest."""
        if not TOKEN_BYTES < len(body) <= REQUEST_BYTES or (len(body) - TOKEN_BYTES) % _NUMBER_BYTES:
            raise BadRequest(f"Invalid request body: {len(body)} bytes")
        places = range(TOKEN_BYTES, len(body), _NUMBER_BYTES)
        return cls(body[:TOKEN_BYTES], [int.from_bytes(body[at : at + _NUMBER_BYTES], "little") for at in places])

    def is_unchanged(self, stamps: Sequence[bytes]) -> bool:
        """Returns whether the response is 204, given the current tokens of these partitions."""
        return UNSTABLE not in stamps and _digest(stamps) == self.digest


def tokens_in(partitions: Collection[int], headers: Mapping[str, str], body: bytes) -> dict[int, bytes]:
    """Returns the tokens of a 200 response by partition, or none if the response is of another kind."""
    if headers.get("content-type") != CONTENT_TYPE or len(body) != len(partitions) * TOKEN_BYTES:
        return {}
    return {each: body[at * TOKEN_BYTES : (at + 1) * TOKEN_BYTES] for at, each in enumerate(partitions)}


def changed(remembered: Mapping[int, bytes], headers: Mapping[str, str], body: bytes) -> set[int]:
    """Returns the partitions that a 200 response shows as changed, which is all of them if it has no tokens."""
    tokens = tokens_in(remembered, headers, body)
    return {each for each, before in remembered.items() if not is_same(tokens.get(each, UNSTABLE), before)}


def _digest(tokens: Iterable[bytes]) -> bytes:
    return blake2b(b"".join(tokens), digest_size=TOKEN_BYTES).digest()
