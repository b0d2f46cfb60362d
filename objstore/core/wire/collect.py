"""COLLECT: several small objects of one drive in one request. Pure.

    COLLECT /device/partition                 the partition of the first object
    X-Backend-Storage-Policy-Index: 0         the policy of all objects

    [[partition, name, etag, size], ...]      JSON; name is /account/container/object

    200
    X-Objstore-Here: 1011...                  one digit per object, in order: 1 if it is here

    the bodies of those objects, back to back

An object is "here" if a GET would return exactly that body: it has this ETag and size, has not expired, and has no
metadata that makes a filter interpret it. Every body is verified against its checksum before its first byte is sent. If
the bodies total at most HELD_BYTES, all are verified before the response, and a damaged one is reported as not here.
Otherwise each is verified just before it is sent, and the response is truncated before a damaged one. The requester
uses a GET for every object that is not here or does not arrive.

proxy/server/filter_services/small_objects.py sends the request and object/handlers/collect.py handles it.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from objstore.core.errors import BadRequest
from objstore.core.info import ADMITTED

METHOD = "COLLECT"
HERE = "x-objstore-here"
OBJECTS_AT_MOST = 16
OBJECT_BYTES = 1 << 20
"""The largest object that is collected. A GET does not verify larger objects before responding either."""
HELD_BYTES = 1 << 20
"""The most bytes of all bodies that either side holds in memory. Larger responses are streamed."""
REQUEST_BYTES = 1 << 18
"""This exceeds the longest request: 16 object and container names with every byte escaped."""
_MANIFEST_HEADERS = ("x-object-manifest", "x-static-large-object")
_SYSMETA = ("x-object-sysmeta-", "x-object-transient-sysmeta-")


class CollectItem(NamedTuple):
    """An object as the requester expects it. name is /account/container/object as text, and etag has no quotes."""

    partition: str
    name: str
    etag: str
    size: int


def encode_request(wanted: Sequence[CollectItem]) -> bytes:
    return json.dumps(wanted, separators=(",", ":")).encode()


def parse_request(body: bytes) -> list[CollectItem]:
    """Parses a request body. Raises BadRequest."""
    try:
        rows = json.loads(body)
        wanted = [CollectItem(*row) for row in rows]
    except ValueError, TypeError, RecursionError:
        raise BadRequest("expected a JSON list of [partition, name, etag, size]") from None
    if not 0 < len(wanted) <= OBJECTS_AT_MOST:
        raise BadRequest(f"{len(wanted)} objects; expected 1 to {OBJECTS_AT_MOST}")
    for each in wanted:
        texts = (each.partition, each.name, each.etag)
        if not all(type(text) is str for text in texts) or type(each.size) is not int:
            raise BadRequest(f"{each!r:.200}: expected [partition, name, etag, size]")
        if not 0 <= each.size <= OBJECT_BYTES:
            raise BadRequest(f"{each.size} bytes; at most {OBJECT_BYTES} are collected")
    return wanted


def is_plain(headers: Mapping[str, str], own: str) -> bool:
    """Returns whether no filter interprets this stored metadata, whose names are in lower case.

    own: The name of the server's own sysmeta header, which is ignored.
    """
    return not any(
        name in _MANIFEST_HEADERS or (name.startswith(_SYSMETA) and name not in (own, ADMITTED)) for name in headers
    )


def encode_presence(are_here: Iterable[bool]) -> str:
    """Returns the value of the HERE header."""
    return "".join("1" if is_here else "0" for is_here in are_here)


def total_bytes(wanted: Iterable[CollectItem]) -> int:
    return sum(each.size for each in wanted)


def parse_presence(digits: str, length: int, wanted: Sequence[CollectItem]) -> list[bool]:
    """Returns which objects a response contains. Raises ValueError if the response is invalid.

    digits: The value of the HERE header.
    length: The size of the response body, in bytes.
    """
    if len(digits) != len(wanted) or not set(digits) <= {"0", "1"}:
        raise ValueError(f"{digits[:80]!r} is not a valid presence list for {len(wanted)} objects")
    found = [digit == "1" for digit in digits]
    announced = total_bytes(each for each, is_here in zip(wanted, found, strict=True) if is_here)
    if announced != length:
        raise ValueError(f"the body has {length} bytes, but the announced objects have {announced}")
    return found


def split(data: memoryview, wanted: Sequence[CollectItem], found: Sequence[bool]) -> list[memoryview | None]:
    """Returns the bodies as views of `data`, with None for absent objects. `found` is the result of are_here()."""
    bodies: list[memoryview | None] = []
    position = 0
    for each, is_here in zip(wanted, found, strict=True):
        bodies.append(data[position : position + each.size] if is_here else None)
        position += each.size if is_here else 0
    return bodies
