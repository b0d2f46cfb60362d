"""Prepares the pieces of a message for writing, without copying the large ones."""

from collections.abc import Sequence

COPIED_BYTES_MAX = 1 << 17
"""A piece of up to this size costs less to copy than to write on its own."""


def coalesced(pieces: Sequence[bytes]) -> list[bytes]:
    """Returns the same bytes, with every run of small pieces joined into one."""
    found: list[bytes] = []
    start = 0
    if max(map(len, pieces), default=0) > COPIED_BYTES_MAX:
        for index, piece in enumerate(pieces):
            if len(piece) > COPIED_BYTES_MAX:
                found += b"".join(pieces[start:index]), piece
                start = index + 1
    found.append(b"".join(pieces[start:]))
    return [*filter(None, found)]
