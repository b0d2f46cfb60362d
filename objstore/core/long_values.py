"""Stores long text in a container's metadata, whose values are limited to a few thousand characters. Pure.

The text is compressed, encoded as base64, and split into pieces:

    name      3:eNq…      the number of pieces, and the first piece
    name-1    …
    name-2    …

Pieces that remain from an earlier, longer text are ignored.
"""

import zlib
from base64 import b64decode, b64encode
from collections.abc import Mapping

from objstore.core.errors import BadRequest

_PIECE = 4000
"""The length of a piece, which is far below the header size limit of any server in a cluster."""
PIECES_MAX = 8
"""The default limit for the pieces of one text."""
_READ_PIECES_MAX = 32
_TEXT_BYTES_MAX = 1 << 20


def split_long_value(name: str, text: str, pieces_max: int = PIECES_MAX) -> dict[str, str]:
    """Returns the pieces of a text by metadata name. An empty text gives ''. Raises BadRequest if it is too long."""
    if not text:
        return {name: ""}
    data = text.encode("utf-8", "surrogateescape")
    if len(data) > _TEXT_BYTES_MAX:
        raise BadRequest(f"Too long to store: {len(data)} bytes; the limit is {_TEXT_BYTES_MAX}.")
    packed = b64encode(zlib.compress(data, 9)).decode()
    pieces = [packed[at : at + _PIECE] for at in range(0, len(packed), _PIECE)]
    if len(pieces) > pieces_max:
        raise BadRequest(
            f"Too long to store: {len(packed)} characters when compressed; the limit is {_PIECE * pieces_max}."
        )
    found = {name: f"{len(pieces)}:{pieces[0]}"}
    found.update((f"{name}-{index}", piece) for index, piece in enumerate(pieces[1:], 1))
    return found


def piece_names(name: str, first: str) -> list[str]:
    """Returns the metadata names of all pieces of a text, given the value of `name`. Raises ValueError for damage."""
    count = min(int(first[: first.index(":")]), _READ_PIECES_MAX)
    return [name, *[f"{name}-{index}" for index in range(1, count)]]


def joined(name: str, values: Mapping[str, str]) -> str | None:
    """Reassembles the text that cut() has split, or returns None if there is none. Raises ValueError for damage."""
    first = values.get(name)
    if not first:
        return None
    pieces = [first.partition(":")[2], *(values.get(each, "") for each in piece_names(name, first)[1:])]
    unpacker = zlib.decompressobj()
    try:
        data = unpacker.decompress(b64decode("".join(pieces), validate=True), _TEXT_BYTES_MAX)
    except zlib.error as error:
        raise ValueError(str(error)) from None
    if not unpacker.eof:
        raise ValueError(f"{name} is truncated, or longer than {_TEXT_BYTES_MAX} bytes")
    return data.decode("utf-8", "surrogateescape")
