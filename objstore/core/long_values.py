"""Stores long text in a container's metadata, whose values are limited to a few thousand characters. Pure.

The text is compressed, encoded as base64, and split into pieces:

    name      3:eNq…      the number of pieces, and the first piece
    name-1    …
    name-2    …

Pieces that remain from an earlier, longer text are ignored.
"""

from __future__ import annotations

import zlib
from base64 import b64decode, b64encode
from collections.abc import Mapping

from objstore.core.errors import BadRequest

_PIECE = 4000
"""The length of a piece, which is far below the header size limit of any server in a cluster."""
_PIECES_MAX = 8
_TEXT_BYTES_MAX = 1 << 20


def split_long_value(name: str, text: str) -> dict[str, str]:
    """Returns the pieces of a text by metadata name. An empty text gives ''. Raises BadRequest if it is too long."""
    if not text:
        return {name: ""}
    packed = b64encode(zlib.compress(text.encode("utf-8", "surrogateescape"), 9)).decode()
    pieces = [packed[at : at + _PIECE] for at in range(0, len(packed), _PIECE)]
    if len(pieces) > _PIECES_MAX:
        raise BadRequest(
            f"Too long to store: {len(packed)} characters when compressed; the limit is {_PIECE * _PIECES_MAX}."
        )
    found = {name: f"{len(pieces)}:{pieces[0]}"}
    found.update((f"{name}-{index}", piece) for index, piece in enumerate(pieces[1:], 1))
    return found


def joined(name: str, values: Mapping[str, str]) -> str | None:
    """Reassembles the text that cut() has split, or returns None if there is none. Raises ValueError for damage."""
    first = values.get(name)
    if not first:
        return None
    count, _, piece = first.partition(":")
    pieces = [piece, *(values.get(f"{name}-{index}", "") for index in range(1, min(int(count), _PIECES_MAX)))]
    unpacker = zlib.decompressobj()
    try:
        data = unpacker.decompress(b64decode("".join(pieces), validate=True), _TEXT_BYTES_MAX)
    except zlib.error as error:
        raise ValueError(str(error)) from None
    if not unpacker.eof:
        raise ValueError(f"{name} is truncated, or longer than {_TEXT_BYTES_MAX} bytes")
    return data.decode("utf-8", "surrogateescape")
