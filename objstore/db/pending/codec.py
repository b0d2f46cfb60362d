"""The encoding of pending records, whichever file holds them. Pure. See doc/formats/databases.md.

A record is ":" and the base64 text of a pickled tuple, as in Swift. That text never contains the separator, so a reader
finds the next record after any damage, and no object's name can imitate a record.
"""

import base64
import pickletools
import re
from typing import Any

from objstore.core import pickles

SEPARATOR = b":"
_is_text = re.compile(rb"[A-Za-z0-9+/=]*").fullmatch
_PICKLE_STARTS = (b"gAIo", b"gAJY")
"""The base64 of protocol 2 and of a long tuple's mark, or of a short tuple's first text."""
_OPCODE_BYTES = dict(
    zip(b"\x80(XTU\x8aJMKN\x88\x89qht\x87", (2, 1, 5, 5, 2, 2, 5, 3, 2, 1, 1, 1, 2, 2, 1, 1), strict=True)
)
"""The opcodes of a tuple of texts, integers and None, and their sizes with the argument or with its length."""
_HAVE_LENGTH = b"XTU\x8a"
_PICKLE_END = re.compile(rb"[t\x87]q.\.\Z", re.DOTALL)


def plain_record(items: tuple[Any, ...]) -> bytes:
    return SEPARATOR + base64.b64encode(pickles.dumps(items))


def first_record(data: bytes) -> bytes:
    return SEPARATOR + data.split(SEPARATOR, 2)[1]


def items_of(piece: bytes, *, is_verified: bool = False) -> Any:
    """Returns the tuple of a record, given without its separator. Raises ValueError.

    is_verified: Whether a checksum has covered the record.
    """
    pickled = base64.b64decode(piece, validate=True)
    if not is_verified:
        _check_memo(pickled)
    return pickles.loads(pickled, encoding="utf-8")


def is_beginning(piece: bytes) -> bool:
    """Returns whether an unreadable piece is the beginning of a record whose end was never written."""
    if not _is_text(piece) or not any(piece[:4] == start[: len(piece)] for start in _PICKLE_STARTS):
        return False
    if b"=" in piece:
        return piece.index(b"=") == len(piece) - 1 and len(piece) % 4 == 3  # The second "=" is missing.
    pickled = base64.b64decode(piece[: len(piece) // 4 * 4])
    return not _PICKLE_END.search(pickled) and _walk(pickled) >= len(pickled)


def is_ending(piece: bytes) -> bool:
    """Returns whether an unreadable piece is the end of a record whose beginning has been overwritten."""
    # A whole record with one damaged byte still has three of the four first characters.
    is_whole = any(sum(map(int.__eq__, piece, start, strict=False)) >= len(start) - 1 for start in _PICKLE_STARTS)
    has_damaged_separator = piece[1:].startswith(_PICKLE_STARTS)
    return bool(_is_text(piece)) and not is_whole and not has_damaged_separator


def _walk(pickled: bytes) -> int:
    """Returns the offset after the opcodes with which our tuples begin. It is beyond the end if one is incomplete."""
    at, end = 0, len(pickled)
    while at < end and (size := _OPCODE_BYTES.get(opcode := pickled[at])):
        at += size + int.from_bytes(pickled[at + 1 : at + size], "little") if opcode in _HAVE_LENGTH else size
    return at


def _check_memo(pickled: bytes) -> None:
    """Raises ValueError for a large index into the memo, for which the unpickler would allocate up to 64 GiB."""
    if pickled[_walk(pickled) :] != b".":
        for opcode, index, _ in pickletools.genops(pickled):
            if opcode.name.endswith("PUT") and int(index or 0) > len(pickled):
                raise ValueError(f"the pickle has the index {index}")
