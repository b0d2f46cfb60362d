"""SSYNC: one server (>) brings another (<) what that lacks of some objects of a partition. Both bodies are chunked, and
come at the same time; lines end with CRLF.

    > SSYNC /device/partition
    > X-Backend-Storage-Policy-Index: 0
    > X-Backend-Objstore-Confirm: yes                  ours: a copy will be removed because of the answer
    > X-Backend-Objstore-Urgent: yes                   ours: a client waits for the one object that is offered
    < 200; an empty line, at once
    < X-Backend-Accept-No-Commit: True               fragments of erasure coding may come without their commit
    > :MISSING_CHECK: START
    > <hash> <timestamp>[ m:<delta>[,t:<delta>]]       an Offer for each object
    > :MISSING_CHECK: END
    < :MISSING_CHECK: START
    < <hash> d, m or dm                                a Wanted for each that is lacking; an empty line for none
    < :MISSING_CHECK: END
    > :UPDATES: START
    > PUT, POST or DELETE /account/container/object    a Subrequest for each that is wanted: percent-encoded path,
    > Header: value                                    what is stored with the file, X-Timestamp; of a PUT also its
    >                                                  Content-Length and ETag,
    > <body>                                           and the object
    > :UPDATES: END
    < :UPDATES: START
    < :UPDATES: END

Where the receiver is to confirm, an object counts as stored only when its files can be opened, have the size, name and
checksum that belong to them, and have been synced. An urgent conversation does not stand in line behind replication.

Timestamps of an offer: of the data, or of the tombstone; m: of the metadata, t: of the content type, where a POST has
changed them since. They are said as the difference to the first, in hexadecimal ticks of 10 µs with a sign if negative;
an offset is appended as __<hex>. Other keys are passed over.

The receiver ends the conversation with `:ERROR: <status> '<text>'` and closes the connection when it cannot follow. A
single object that could not be stored ends it like that, too, after all others: a sender that removes its own copy
afterwards must not believe that this one arrived.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple, Protocol
from urllib.parse import unquote_to_bytes

from objstore.core.headers import FIELD_NAME, is_true, title
from objstore.core.names import quoted
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.wire.header_values import Header

METHOD = "SSYNC"
MISSING_START, MISSING_END = ":MISSING_CHECK: START", ":MISSING_CHECK: END"
UPDATES_START, UPDATES_END = ":UPDATES: START", ":UPDATES: END"
ERROR = ":ERROR:"
TAKES_NO_COMMIT = "x-backend-accept-no-commit"
NO_COMMIT = "x-backend-no-commit"
"""Of a subrequest: the fragment is not committed yet."""

OFFER_BYTES = 1024
"""Longest offer; a real one has about 100 bytes."""
LINE_BYTES = 65536
HEADER_COUNT = 1000
HEADERS_BYTES = 1 << 20
"""As much as the metadata of one object may have (storage/metadata.py)."""

_OFFER = re.compile(r"([0-9a-f]{32}) ([0-9]{10}\.[0-9]{5}(?:_[0-9a-f]{1,16})?)(?: (\S+))?")
_DELTA = re.compile(r"(-?[0-9a-f]{1,16})(?:__([0-9a-f]{1,16}))?")
_WANTED = re.compile(r"([0-9a-f]{32}) (d?m?)")
_METHODS = ("PUT", "POST", "DELETE")
_HEADER = re.compile(rf"({FIELD_NAME.pattern}):[ \t]*([^\0\r\n]*?)[ \t]*")
_PATH = re.compile(r"/[\x21-\x7e\x80-\xff]+")
_SPELLED = {"etag": "ETag"}


class BadLine(ValueError):
    """A line that has no place in the conversation: nothing that follows can be understood."""


class LineBreak(ValueError):
    """Metadata that cannot be sent, for a line break in it."""


class Purpose(NamedTuple):
    """What the head of the request asks for besides. is_confirming: a copy will be removed because of the answer;
    is_urgent: a client waits for it."""

    is_confirming: bool = False
    is_urgent: bool = False

    def headers(self) -> list[tuple[str, str]]:
        return [(name, "yes") for name, is_asked in zip(_PURPOSES, self, strict=True) if is_asked]

    @classmethod
    def of(cls, header: Header) -> Purpose:
        return cls(*[is_true(header(name.lower())) for name in _PURPOSES])


_PURPOSES = ("X-Backend-Objstore-Confirm", "X-Backend-Objstore-Urgent")


class Offer(NamedTuple):
    """An object that the sender has. data, meta, content_type: when each was written, as in storage.replica.Times."""

    hash_hex: str
    data: Timestamp
    meta: Timestamp | None = None
    content_type: Timestamp | None = None

    def line(self) -> str:
        line = f"{self.hash_hex} {self.data.internal}"
        if self.meta is None:
            return line
        line += f" m:{_delta(self.data, self.meta)}"
        if self.content_type is not None and self.content_type != self.data:
            line += f",t:{_delta(self.data, self.content_type)}"
        return line

    @classmethod
    def parse(cls, line: str) -> Offer:
        """Raises BadLine."""
        matched = _OFFER.fullmatch(line) if len(line) <= OFFER_BYTES else None
        if matched is None:
            raise BadLine(f"not an offer: {line[:80]!r}")
        hash_hex, data_text, more = matched.groups()
        try:
            data = Timestamp.parse(data_text)
            parts = dict(_pair(part) for part in more.split(",")) if more else {}
            meta = _moved(data, parts["m"]) if "m" in parts else None
            typed = _moved(data, parts["t"]) if "m" in parts and "t" in parts else None
        except InvalidTimestamp as error:
            raise BadLine(f"not an offer: {error}") from None
        return cls(hash_hex, data, meta, typed)


class Wanted(NamedTuple):
    """What a receiver lacks of an offered object. data: the object, or its tombstone; meta: the POST."""

    hash_hex: str
    data: bool
    meta: bool

    def line(self) -> str:
        return f"{self.hash_hex} {'d' if self.data else ''}{'m' if self.meta else ''}"

    @classmethod
    def parse(cls, line: str) -> Wanted:
        """Raises BadLine. No letter at all means the data."""
        matched = _WANTED.fullmatch(line)
        if matched is None:
            raise BadLine(f"not a wanted object: {line[:80]!r}")
        letters = matched[2]
        return cls(matched[1], "d" in letters or not letters, "m" in letters)


class Subrequest(NamedTuple):
    """method: PUT, POST or DELETE. path: /account/container/object, decoded, a WSGI string. headers: lower-case names.
    length: bytes of body."""

    method: str
    path: str
    headers: Mapping[str, str]
    length: int


class Source(Protocol):
    """http.body.RequestBody, as far as it is used here."""

    def readline(self, limit: int = -1, /) -> bytes: ...


def encode(*lines: str) -> bytes:
    return "".join([f"{line}\r\n" for line in lines]).encode("latin-1")


def encode_error(status: int, text: str) -> bytes:
    return f"{ERROR} {status} {text!r}\n".encode("latin-1", "replace")


def encode_head(method: str, name: str, headers: Mapping[str, str]) -> bytes:
    """Of a subrequest. name: /account/container/object, text. headers: lower-case names. Raises LineBreak."""
    named = sorted((_SPELLED.get(key) or title(key), value) for key, value in headers.items())
    lines = [f"{method} {quoted(name)}", *(f"{key}: {value}" for key, value in named)]
    if any("\n" in line or "\r" in line for line in lines):
        raise LineBreak(f"{name!r}: a line break in its metadata")
    head = "\r\n".join([*lines, "", ""])
    try:
        return head.encode("latin-1")
    except UnicodeEncodeError:  # Not code points that stand for bytes, but text, as another release has written it.
        return head.encode("utf-8", "surrogateescape")


def read_line(body: Source) -> str:
    """One line without its CRLF. Raises BadLine."""
    line = body.readline(LINE_BYTES)
    if not line.endswith(b"\n"):
        raise BadLine("a line without an end" if line else "the conversation ends too early")
    return line.decode("latin-1").rstrip("\r\n")


def read_subrequest(first_line: str, body: Source) -> Subrequest:
    """Its head; the object is still to be read. Raises BadLine."""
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


def _headers(body: Source) -> Iterator[tuple[str, str]]:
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
