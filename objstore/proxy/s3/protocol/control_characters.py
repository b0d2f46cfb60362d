"""Support for control characters in a request's XML.

A key may contain any character, and clients put such keys into documents. XML 1.0 cannot represent most control
characters, either literally or as references (&#x1;), and parsers refuse them. They are therefore replaced by
substitutes while a document is parsed:

    substitute(body)     before the document is parsed
    restore(text)        on the text of an element

The substitutes are U+FDD0 to U+FDEF, 32 code points that Unicode reserves for such internal uses.
"""

import re
from collections.abc import Iterator

from objstore.proxy.s3.protocol.errors import S3Error
from objstore.runtime.concurrency.time_slice import TimeSlice

_FIRST = 0xFDD0
_CODES = frozenset(range(1, 32)) - {9, 10, 13}
_REFERENCE = re.compile(rb"&#(?:x0*+([0-9a-fA-F]{1,2})|0*+([0-9]{1,2}));")
_STAND_INS = {code: chr(_FIRST + code).encode() for code in _CODES}
_MEANT = {_FIRST + code: code for code in range(32)}
_BOUNDARY = re.compile(rb"[&<]")
_CHARACTER_START = re.compile(rb"[^\x80-\xbf]")
_SLICE_BYTES = 16 << 10
_HAS_STAND_INS = re.compile(rb"\xef\xb7[\x90-\xaf]|&#(?:x0*fd[de]|0*6(?:49|500))", re.IGNORECASE).search


def substitute(body: bytes) -> bytes:
    """Returns the document with its control characters substituted, or the same object if it has none.

    Raises S3Error if the document contains both control characters and substitutes.
    """
    if b"\0" in body:
        return body  # The document may be UTF-16, in which every ASCII letter has a NUL byte.
    pieces, turns = [], TimeSlice()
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


def restore(text: str) -> str:
    return text.translate(_MEANT)


def _slices(body: bytes) -> Iterator[bytes]:
    """Yields slices of bounded size that do not cut a reference or a character in two.

    A slice ends before a `&` or a `<` if one is near, and otherwise before the first byte of any character.
    """
    start = 0
    while start < len(body):
        end = start + 2 * _SLICE_BYTES
        if boundary := _BOUNDARY.search(body, start + _SLICE_BYTES, end) or _CHARACTER_START.search(body, end, end + 4):
            end = boundary.start()
        yield body[start:end]
        start = end


def _replacement(match: re.Match[bytes]) -> bytes:
    return _STAND_INS.get(int(match[1], 16) if match[1] else int(match[2]), match[0])
