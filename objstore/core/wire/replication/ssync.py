"""SSYNC: a sender (>) transfers to a receiver (<) the objects of a partition that the receiver lacks.

Both bodies are chunked and flow at the same time. Lines end with CRLF.

    > SSYNC /device/partition
    > X-Backend-Storage-Policy-Index: 0
    > X-Backend-Ssync-Frag-Index: 2                    on an erasure-coded policy: the index of the offered fragments
    > X-Backend-Objstore-Confirm: yes                  the sender will delete its copy after a success
    > X-Backend-Objstore-Urgent: yes                   a client is waiting for the one offered object

    < 200, and an empty line at once

    > :MISSING_CHECK: START
    > <hash> <timestamp>[ m:<delta>[,t:<delta>]]       an Offer for each object
    > :MISSING_CHECK: END

    < :MISSING_CHECK: START
    < <hash> d, m or dm                                WantedParts for each missing object
    < :MISSING_CHECK: END

    > :UPDATES: START
    > PUT, POST or DELETE /account/container/object    a Subrequest for each wanted object: the percent-encoded path,
    > Header: value                                    the stored headers and X-Timestamp, and for a PUT also
    >                                                  Content-Length, ETag
    > <body>                                           and the body
    > :UPDATES: END

    < :UPDATES: START
    < :UPDATES: END

If confirmation is requested, an object counts as stored only when its files can be opened, have the right size, name
and checksum, and have been synced. An urgent request does not queue behind replication.

An offer's first timestamp is that of the data or the tombstone. m: is that of the metadata and t: that of the content
type, if a POST has changed them since. These two are differences from the first, in signed hexadecimal ticks of 10 µs,
with any offset appended as __<hex>. durable:False offers a prepared fragment. i:<index> overrides the fragment index of
the session, and deleted:True marks a tombstone. Other keys are ignored.

If the receiver cannot parse the request, it sends `:ERROR: <status> '<text>'` and closes the connection. It ends the
same way, after processing all other objects, if one object could not be stored, so that a sender that deletes its own
copies afterwards does not assume that this one arrived.
"""

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple, Protocol
from urllib.parse import unquote_to_bytes

from objstore.core.errors import BadRequest
from objstore.core.http.headers import FIELD_NAME, is_true, title
from objstore.core.names import quoted
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.wire import fragments
from objstore.core.wire.header_values import Header

METHOD = "SSYNC"
MISSING_START, MISSING_END = ":MISSING_CHECK: START", ":MISSING_CHECK: END"
UPDATES_START, UPDATES_END = ":UPDATES: START", ":UPDATES: END"
ERROR = ":ERROR:"

OFFER_BYTES = 1024
"""The longest offer that is accepted. A real one has about 100 bytes."""
LINE_BYTES = 65536
HEADER_COUNT = 1000
HEADERS_BYTES = 1 << 20
"""This equals the most metadata that one object may have (storage/files/metadata.py)."""

_OFFER = re.compile(r"([0-9a-f]{32}) ([0-9]{10}\.[0-9]{5}(?:_[0-9a-f]{1,16})?)(?: (\S+))?")
_DELTA = re.compile(r"(-?[0-9a-f]{1,16})(?:__([0-9a-f]{1,16}))?")
_WANTED = re.compile(r"([0-9a-f]{32}) (dm?|m)")
_METHODS = ("PUT", "POST", "DELETE")
_HEADER = re.compile(rf"({FIELD_NAME.pattern}):[ \t]*([^\0\r\n]*?)[ \t]*")
_PATH = re.compile(r"/[\x21-\x7e\x80-\xff]+")
_SPELLED = {"etag": "ETag"}


class BadLine(ValueError):
    """A line violates the protocol, so the rest of the stream cannot be parsed."""


class LineBreak(ValueError):
    """Metadata cannot be sent because it contains a line break."""


class Purpose(NamedTuple):
    """The options in the request head.

    is_confirming: The sender will delete its copy after a success.
    is_urgent: A client is waiting for the object.
    """

    is_confirming: bool = False
    is_urgent: bool = False

    def headers(self) -> list[tuple[str, str]]:
        return [(name, "yes") for name, is_requested in zip(_PURPOSES, self, strict=True) if is_requested]

    @classmethod
    def of(cls, header: Header) -> Purpose:
        return cls(*[is_true(header(name.lower())) for name in _PURPOSES])


_PURPOSES = ("X-Backend-Objstore-Confirm", "X-Backend-Objstore-Urgent")


class Offer(NamedTuple):
    """An object that the sender has, with the timestamps of its data, metadata and content type.

    is_committed: False for a fragment that is only prepared.
    index: The index of a fragment, or None if it is that of the session.
    is_deleted: The offer is a tombstone.
    """

    hash_hex: str
    data: Timestamp
    meta: Timestamp | None = None
    content_type: Timestamp | None = None
    is_committed: bool = True
    index: int | None = None  # type: ignore[assignment]  # It hides tuple.index().
    is_deleted: bool = False

    def line(self) -> str:
        line, parts = f"{self.hash_hex} {self.data.internal}", []
        if self.meta is not None:
            parts.append(f"m:{_delta(self.data, self.meta)}")
            if self.content_type is not None and self.content_type != self.data:
                parts.append(f"t:{_delta(self.data, self.content_type)}")
        if not self.is_committed:
            parts.append("durable:False")
        if self.index is not None:
            parts.append(f"i:{self.index}")
        if self.is_deleted:
            parts.append("deleted:True")
        return f"{line} {','.join(parts)}" if parts else line

    @classmethod
    def parse(cls, line: str) -> Offer:
        """Parses an offer. Raises BadLine."""
        matched = _OFFER.fullmatch(line) if len(line) <= OFFER_BYTES else None
        if matched is None:
            raise BadLine(f"not an offer: {line[:80]!r}")
        hash_hex, data_text, more = matched.groups()
        try:
            data = Timestamp.parse(data_text)
            parts = dict(_pair(part) for part in more.split(",")) if more else {}
            meta = _moved(data, parts["m"]) if "m" in parts else None
            typed = _moved(data, parts["t"]) if "m" in parts and "t" in parts else None
            index = fragments.parse_index("i", parts["i"]) if "i" in parts else None
        except (InvalidTimestamp, BadRequest) as error:
            raise BadLine(f"not an offer: {error}") from None
        is_committed = "durable" not in parts or is_true(parts["durable"])
        return cls(hash_hex, data, meta, typed, is_committed, index, is_true(parts.get("deleted")))


class WantedParts(NamedTuple):
    """The parts of an offered object that the receiver lacks: the data or tombstone, and the metadata of a POST."""

    hash_hex: str
    data: bool
    meta: bool

    def line(self) -> str:
        return f"{self.hash_hex} {'d' if self.data else ''}{'m' if self.meta else ''}"

    @classmethod
    def parse(cls, line: str) -> WantedParts:
        """Parses a line. Raises BadLine."""
        matched = _WANTED.fullmatch(line)
        if matched is None:
            raise BadLine(f"not a wanted object: {line[:80]!r}")
        letters = matched[2]
        return cls(matched[1], "d" in letters, "m" in letters)


class Subrequest(NamedTuple):
    """The head of one transferred change.

    method: PUT, POST or DELETE.
    path: /account/container/object, decoded, as a WSGI string.
    headers: The headers, with lower-case names.
    length: The size of the body, in bytes.
    """

    method: str
    path: str
    headers: Mapping[str, str]
    length: int


class LineSource(Protocol):
    """The part of http.body.RequestBody that this module uses."""

    def readline(self, limit: int = -1, /) -> bytes: ...


def encode(*lines: str) -> bytes:
    return "".join([f"{line}\r\n" for line in lines]).encode("latin-1")


def encode_error(status: int, text: str) -> bytes:
    return f"{ERROR} {status} {text!r}\n".encode("latin-1", "replace")


def encode_head(method: str, name: str, headers: Mapping[str, str]) -> bytes:
    """Encodes the head of a subrequest. Raises LineBreak.

    name: /account/container/object, as text.
    headers: The headers, with lower-case names.
    """
    named = sorted((_SPELLED.get(key) or title(key), value) for key, value in headers.items())
    lines = [f"{method} {quoted(name)}", *(f"{key}: {value}" for key, value in named)]
    if any("\n" in line or "\r" in line for line in lines):
        raise LineBreak(f"{name!r}: the metadata contains a line break")
    head = "\r\n".join([*lines, "", ""])
    try:
        return head.encode("latin-1")
    except UnicodeEncodeError:  # The metadata of an old file may be text rather than a WSGI string.
        return head.encode("utf-8", "surrogateescape")


def read_line(body: LineSource) -> str:
    """Returns one line without its CRLF. Raises BadLine."""
    line = body.readline(LINE_BYTES)
    if not line.endswith(b"\n"):
        raise BadLine("unterminated line" if line else "the conversation ends too early")
    return line.decode("latin-1").rstrip("\r\n")


def read_subrequest(first_line: str, body: LineSource) -> Subrequest:
    """Reads the head of a subrequest, and leaves its body unread. Raises BadLine."""
    method, _, quoted_path = first_line.partition(" ")
    if method not in _METHODS:
        raise BadLine(f"not a method of replication: {method[:40]!r}")
    if not _PATH.fullmatch(quoted_path):
        raise BadLine(f"not a path: {quoted_path[:80]!r}")
    headers = dict(_headers(body))
    length = headers.get("content-length", "")
    if method == "PUT" and not (length.isascii() and length.isdigit() and len(length) < 19):
        raise BadLine("a PUT without Content-Length")
    if method != "PUT" and length not in ("", "0"):
        raise BadLine(f"a {method} with a body")
    return Subrequest(method, unquote_to_bytes(quoted_path).decode("latin-1"), headers, int(length or 0))


def _headers(body: LineSource) -> Iterator[tuple[str, str]]:
    total = 0
    for _ in range(HEADER_COUNT + 1):
        line = read_line(body)
        if not line:
            return
        total += len(line)
        if total > HEADERS_BYTES:
            break
        matched = _HEADER.fullmatch(line)
        if matched is None:
            raise BadLine(f"not a header: {line[:80]!r}")
        name = matched[1]
        yield (name.lower() if name.isascii() else name.encode("latin-1").lower().decode("latin-1")), matched[2]
    raise BadLine("too many headers")


def _delta(base: Timestamp, other: Timestamp) -> str:
    text = f"{other.ticks - base.ticks:x}"
    return f"{text}__{other.offset:x}" if other.offset else text


def _moved(base: Timestamp, text: str) -> Timestamp:
    matched = _DELTA.fullmatch(text)
    if matched is None:
        raise BadLine(f"not a difference of timestamps: {text[:40]!r}")
    return Timestamp(base.ticks + int(matched[1], 16), int(matched[2], 16) if matched[2] else 0)


def _pair(text: str) -> tuple[str, str]:
    key, separator, value = text.partition(":")
    if not separator:
        raise BadLine(f"not key:value: {text[:40]!r}")
    return key, value
