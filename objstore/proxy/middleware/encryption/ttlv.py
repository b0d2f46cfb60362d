"""TTLV, the message encoding of KMIP. This module does no I/O. Source: OASIS KMIP 1.4, section 9.1.

    tag, 3 bytes | type, 1 byte | length of the value, 4 bytes | value, padded with zeros to a multiple of 8

The value of a structure is a sequence of items. Only the types that are needed to fetch a key are supported. Items of
other types in a response are skipped.
"""

from collections.abc import Iterator
from dataclasses import dataclass

STRUCTURE, INTEGER, ENUMERATION, TEXT, BYTES = 0x01, 0x02, 0x05, 0x07, 0x08
HEAD_BYTES = 8
_DEPTH_MAX = 16


class InvalidTtlv(ValueError):
    """The data is not the expected TTLV item. The message never quotes the data, which may be a key."""


def integer(tag: int, value: int) -> bytes:
    return _item(tag, INTEGER, value.to_bytes(4, "big"))


def enumeration(tag: int, value: int) -> bytes:
    return _item(tag, ENUMERATION, value.to_bytes(4, "big"))


def text(tag: int, value: str) -> bytes:
    return _item(tag, TEXT, value.encode())


def structure(tag: int, *items: bytes) -> bytes:
    return _item(tag, STRUCTURE, b"".join(items))


def _item(tag: int, kind: int, value: bytes) -> bytes:
    head = tag.to_bytes(3, "big") + bytes([kind]) + len(value).to_bytes(4, "big")
    return head + value + bytes(-len(value) % 8)


def item_size(head: bytes) -> int:
    """Returns the total size of the item that starts with these HEAD_BYTES."""
    length = int.from_bytes(head[4:8], "big")
    return HEAD_BYTES + length + -length % 8


@dataclass(frozen=True, slots=True)
class TtlvItem:
    """A TTLV item. repr() hides the value, which may be a key."""

    tag: int
    kind: int
    _value: bytes

    def __repr__(self) -> str:
        return f"Item(tag={self.tag:06x}, kind={self.kind}, {len(self._value)} bytes)"

    def items(self) -> Iterator[TtlvItem]:
        """Returns the items of a structure. Raises InvalidTtlv."""
        self._require_kind(STRUCTURE)
        return _items(self._value)

    def find(self, *tags: int) -> TtlvItem | None:
        """Follows a path of tags through nested structures, taking the first match at each level. Raises
        InvalidTtlv."""
        found: TtlvItem | None = self
        for tag in tags[:_DEPTH_MAX]:
            if found is None:
                return None
            found = next((item for item in found.items() if item.tag == tag), None)
        return found

    def number(self) -> int:
        """Returns the value of an integer or an enumeration. Raises InvalidTtlv."""
        if self.kind not in (INTEGER, ENUMERATION) or len(self._value) != 4:
            raise InvalidTtlv(f"{self!r} is not a number")
        return int.from_bytes(self._value, "big")

    def text(self) -> str:
        """Returns the value of a text string. Raises InvalidTtlv."""
        self._require_kind(TEXT)
        return self._value.decode("utf-8", "replace")

    def data(self) -> bytes:
        """Returns the value of a byte string. Raises InvalidTtlv."""
        self._require_kind(BYTES)
        return self._value

    def _require_kind(self, kind: int) -> None:
        if self.kind != kind:
            raise InvalidTtlv(f"{self!r} does not have the expected type {kind}")


def parse(message: bytes) -> TtlvItem:
    """Parses a message, which must consist of exactly one item. Raises InvalidTtlv."""
    items = list(_items(message))
    if len(items) != 1:
        raise InvalidTtlv(f"a message of {len(items)} items, expected one")
    return items[0]


def _items(data: bytes) -> Iterator[TtlvItem]:
    position = 0
    while position < len(data):
        head = data[position : position + HEAD_BYTES]
        if len(head) < HEAD_BYTES:
            raise InvalidTtlv("the header of an item is truncated")
        size = item_size(head)
        length = int.from_bytes(head[4:8], "big")
        if position + size > len(data):
            raise InvalidTtlv("an item is longer than its enclosing structure or message")
        start = position + HEAD_BYTES
        yield TtlvItem(int.from_bytes(head[:3], "big"), head[3], data[start : start + length])
        position += size
