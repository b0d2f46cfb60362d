"""Control characters in a request's XML.

A key may have any character, and clients name such keys in documents. XML 1.0 has no way to say most control
characters, neither as they are nor as references (&#x1;), and parsers refuse them. So others stand for them while a
document is read:

    stand_in(body)       before it is parsed
    meant(text)          what an element of it says

Unicode keeps U+FDD0 to U+FDEF, as many as there are control characters, for uses like this one.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from objstore.runtime.turns import Turns
from objstore.s3.errors import S3Error

_FIRST = 0xFDD0
_CODES = frozenset(range(1, 32)) - {9, 10, 13}
_REFERENCE = re.compile(rb"&#(?:x0*+([0-9a-fA-F]{1,2})|0*+([0-9]{1,2}));")
_STAND_INS = {code: chr(_FIRST + code).encode() for code in _CODES}
_MEANT = {_FIRST + code: code for code in range(32)}
_BOUNDARY = re.compile(rb"[&<]")
_SLICE_BYTES = 16 << 10
_HAS_STAND_INS = re.compile(rb"\xef\xb7[\x90-\xaf]|&#(?:x0*fd[de]|0*6(?:49|500))", re.IGNORECASE).search


def stand_in(body: bytes) -> bytes:
    """The document without control characters; the same object where there are none. Raises S3Error for one that has
    both these and what would stand for them."""
    if b"\0" in body:
        return body  # In UTF-16 every letter has such a byte.
    pieces, turns = [], Turns()
    has_controls = has_stand_ins = False
    for piece in _slices(body):
        replaced = _REFERENCE.sub(_replacement, piece)
        for code in _CODES.intersection(piece):
            replaced = replaced.replace(bytes((code,)), _STAND_INS[code])
        has_controls = has_controls or replaced != piece
        has_stand_ins = has_stand_ins or _HAS_STAND_INS(piece) is not None
        pieces.append(replaced)
        turns.give()
    if has_controls and has_stand_ins:
        raise S3Error("MalformedXML")
    return b"".join(pieces) if has_controls else body


def meant(text: str) -> str:
    return text.translate(_MEANT)


def _slices(body: bytes) -> Iterator[bytes]:
    """Each slice but the last ends before a `&` or a `<`, so that no reference or character is cut in two."""
    start = 0
    while start < len(body):
        boundary = _BOUNDARY.search(body, start + _SLICE_BYTES)
        end = len(body) if boundary is None else boundary.start()
        yield body[start:end]
        start = end


def _replacement(match: re.Match[bytes]) -> bytes:
    return _STAND_INS.get(int(match[1], 16) if match[1] else int(match[2]), match[0])
