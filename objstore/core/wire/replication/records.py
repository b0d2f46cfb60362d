"""Records: the form of SSYNC (ssync.py) that transfers many small objects of many partitions. Pure.

    > X-Backend-Objstore-Records: yes         in the request head, unless the session confirms or is urgent
    < :READY: or :BUSY:                       :BUSY: ends the session

    > :MISSING_CHECK: START
    > <partition>;<offer>;<offer>…            any number of such lines, each with at most OFFERS_PER_LINE offers
    > :MISSING_CHECK: END
    < :MISSING_CHECK: START
    < <letter><letter>…                       for each line, the wanted parts of each offer: d, m, b (both) or -
    < :MISSING_CHECK: END

    > :UPDATES: START
    > :RECORDS: <length>                      a frame of that many bytes follows
    > :PARTITION: <number>                    the partition of the ordinary subrequests that follow
    > :UPDATES: END

A drive receives few sessions at a time, and during a rebuild all its peers compete for it. :BUSY: tells a sender that
nothing is wrong.

A frame is a sequence of records, each of which stands for one subrequest. Integers are little-endian.

    4 bytes    the partition
    1 byte     the method: 0 for PUT, 1 for POST, 2 for DELETE
    4 bytes    the CRC32C of the body
    4 bytes    the length of the metadata
    4 bytes    the length of the body
    …          the metadata, which is these fields in UTF-8, separated by line feeds: the timestamp, the percent-encoded
               /account/container/object, and each lower-case header name and its value
    …          the body
"""

import re
import struct
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import chain
from typing import NamedTuple
from urllib.parse import unquote

from objstore.core.http.headers import FIELD_NAME, title
from objstore.core.wire.replication.ssync import HEADERS_BYTES, BadLine, WantedParts

HEADER = "x-backend-objstore-records"
REQUESTED = (title(HEADER), "yes")
READY, BUSY = ":READY:", ":BUSY:"
BUSY_AFTER_S = 3.0
"""The longest time for which the receiver waits for its drive."""
PARTITION, RECORDS = ":PARTITION: ", ":RECORDS: "
PARTITION_MAX = (1 << 32) - 1
OFFERS_PER_LINE = 400
BODY_BYTES_MAX = 1 << 20
FRAME_BYTES_MAX = 4 << 20

_METHODS = ("PUT", "POST", "DELETE")
_HEAD = struct.Struct("<IBIII")
_NUMBER = re.compile(r"0|[1-9][0-9]{0,9}")
_OFFERS = re.compile(r"(?:;[0-9a-f]{32} [^;]+)+")
_LETTERS = {"d": (True, False), "m": (False, True), "b": (True, True)}
_LETTER_OF = {parts: letter for letter, parts in _LETTERS.items()}
_NOTHING = "-"
_ESCAPES = str.maketrans({"%": "%25", "\n": "%0A", "\r": "%0D", "\0": "%00"})
_NEEDS_ESCAPE = re.compile("[%\n\r\0]")
_SHORT_METADATA_BYTES = 4096
"""Only the header names of metadata up to this size are cached."""


class ReplicatedRecord(NamedTuple):
    """One transferred change.

    timestamp: Its internal form.
    name: /account/container/object, as text.
    headers: The stored headers, as WSGI strings by lower-case name.
    """

    partition: int
    method: str
    timestamp: str
    name: str
    headers: dict[str, str]
    body: bytes = b""
    crc: int = 0

    def encode(self) -> bytes | None:
        """Returns the record's bytes, or None if it exceeds the format and must be sent as a subrequest."""
        partition, method, timestamp, name, headers, body, crc = self
        name = name.translate(_ESCAPES) if _NEEDS_ESCAPE.search(name) else name
        text = "\n".join([timestamp, name, *chain.from_iterable(headers.items())])
        if text.count("\n") != 2 * len(headers) + 1 or len(body) > BODY_BYTES_MAX or not _is_valid(text, headers):
            return None
        try:
            metadata = text.encode()
        except UnicodeEncodeError:
            return None
        return b"".join((_HEAD.pack(partition, _METHODS.index(method), crc, len(metadata), len(body)), metadata, body))


def parse_frame(frame: bytes) -> Iterator[ReplicatedRecord]:
    """Yields the records of a frame. Raises BadLine."""
    at = 0
    while at < len(frame):
        try:
            partition, method, crc, metadata_bytes, body_bytes = _HEAD.unpack_from(frame, at)
            body_at = at + _HEAD.size + metadata_bytes
            text = frame[at + _HEAD.size : body_at].decode()
            timestamp, name, *fields = text.split("\n")
            headers = dict(zip(fields[::2], fields[1::2], strict=True))
        except (struct.error, ValueError) as error:
            raise BadLine(f"invalid record at byte {at} of a frame: {error}") from None
        end = body_at + body_bytes
        is_bounded = end <= len(frame) and body_bytes <= (0 if method else BODY_BYTES_MAX)
        if not is_bounded or method >= len(_METHODS) or not _is_valid(text, headers):
            raise BadLine(f"invalid record at byte {at} of a frame")
        name = unquote(name) if "%" in name else name
        yield ReplicatedRecord(partition, _METHODS[method], timestamp, name, headers, frame[body_at:end], crc)
        at = end


def encode_offers(partition: str, offers: Iterable[str]) -> str:
    return ";".join((partition, *offers))


def parse_offers(line: str) -> tuple[str, list[str]]:
    """Returns the partition and the offers of a line. Each offer begins with a valid hash. Raises BadLine."""
    partition, *offers = line.split(";")
    if len(offers) > OFFERS_PER_LINE or not _OFFERS.fullmatch(line, len(partition)):
        raise BadLine(f"not a line of offers: {line[:80]!r}")
    return str(number_in(partition, "", PARTITION_MAX)), offers


def encode_wanted(wanted: Iterable[WantedParts | None]) -> str:
    return "".join([_NOTHING if each is None else _LETTER_OF[each[1:]] for each in wanted])


def parse_wanted(line: str, hashes: Sequence[str]) -> list[WantedParts | None]:
    """Parses the response to a line that has offered these hashes. Raises BadLine."""
    if len(line) != len(hashes) or not set(line) <= {*_LETTERS, _NOTHING}:
        raise BadLine(f"not a response to {len(hashes)} offers: {line[:80]!r}")
    pairs = zip(hashes, line, strict=True)
    return [None if letter == _NOTHING else WantedParts(hash_hex, *_LETTERS[letter]) for hash_hex, letter in pairs]


def number_in(line: str, prefix: str, most: int) -> int:
    """Returns the number of a :PARTITION: or :RECORDS: line. Raises BadLine."""
    text = line.removeprefix(prefix)
    if not _NUMBER.fullmatch(text) or int(text) > most:
        raise BadLine(f"expected a number up to {most}: {line[:80]!r}")
    return int(text)


def _is_valid(text: str, headers: dict[str, str]) -> bool:
    """Returns whether the metadata of a record could also have been sent as a subrequest."""
    if len(text) > HEADERS_BYTES // 2 or "\r" in text or "\0" in text:
        return False
    return (_are_names if len(text) <= _SHORT_METADATA_BYTES else _are_names.__wrapped__)(tuple(headers))


@lru_cache(maxsize=64)
def _are_names(names: tuple[str, ...]) -> bool:
    return all(FIELD_NAME.fullmatch(name) and not re.search("[A-Z]", name.replace("=5F", "")) for name in names)
