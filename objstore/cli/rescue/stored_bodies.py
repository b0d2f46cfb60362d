"""Copies the stored body of one object from its replicas or fragments, and verifies all of it."""

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from typing import BinaryIO

from objstore.cli.rescue.catalog import FoundObject, NotRescued
from objstore.core.wire.fragments import OBJECT_ETAG, OBJECT_LENGTH
from objstore.runtime.checksum import EMPTY, crc32c
from objstore.storage.engine import CONTENT_LENGTH, ETAG
from objstore.storage.erasure.decoder import Decoder, VerifiedFragment
from objstore.storage.erasure.header import BadFragment
from objstore.storage.erasure.layout import layout_of
from objstore.storage.erasure.library import ErasureUnavailable
from objstore.storage.integrity import body_problem
from objstore.storage.salvage import SalvagedWrite

_PIECE_BYTES = 1 << 20


def stored_size(found: FoundObject) -> int:
    """Raises NotRescued."""
    text = found.headers.get(OBJECT_LENGTH) or found.headers.get(CONTENT_LENGTH, "")
    if not (text.isascii() and text.isdecimal()):
        raise NotRescued("its metadata has no valid size")
    return int(text)


def stored_etag(found: FoundObject) -> str:
    return (found.headers.get(OBJECT_ETAG) or found.headers.get(ETAG, "")).strip('"')


def copy_stored(found: FoundObject, window: range, out: BinaryIO) -> None:
    """Appends a range of the body to `out`. Raises NotRescued, or OSError for an error of `out`."""
    if found.copies[0][0] is not None:
        _write(_decoded(found), window, out)
        return
    start, reason = out.tell(), ""
    for _, replica in found.copies:
        try:
            _write(_verified(replica, stored_size(found)), window, out)
            return
        except NotRescued as error:
            reason = str(error)
            out.seek(start)
            out.truncate()
    raise NotRescued(f"it is damaged on all given drives: {reason}")


def _write(pieces: Iterable[bytes | memoryview], window: range, out: BinaryIO) -> None:
    position = 0
    for piece in pieces:
        out.write(piece[max(0, window.start - position) : max(0, window.stop - position)])
        position += len(piece)


def _verified(replica: SalvagedWrite, size: int) -> Iterator[bytes]:
    """Yields the pieces of a replica, and raises NotRescued after the last one if they are wrong."""
    if replica.size != size:
        raise NotRescued(f"it has {replica.size} of {size} bytes")
    md5, crc = hashlib.md5(usedforsecurity=False), EMPTY
    for offset in range(0, size, _PIECE_BYTES):
        try:
            piece = replica.read(offset, _PIECE_BYTES)
        except OSError as error:
            raise NotRescued(error.strerror) from None
        md5.update(piece)
        crc = crc32c(piece, crc)
        yield piece
    if problem := body_problem(replica.headers, md5_hex=md5.hexdigest(), crc32c=crc):
        raise NotRescued(problem)


def _decoded(found: FoundObject) -> Iterator[memoryview]:
    """Yields the object from the first k intact fragments of each segment. Raises NotRescued."""
    etag = stored_etag(found)
    archives = [(index or 0, each) for index, each in found.copies if each.headers.get(OBJECT_ETAG) == etag]
    archives.sort(key=lambda archive: archive[0])
    try:
        decoder = Decoder(layout_of(found.headers), etag)
        needed = decoder.layout.scheme.data_fragments
        for number in range(decoder.layout.segment_count):
            fragments = _intact(decoder, number, archives, needed)
            if len(fragments) < needed:
                cause = "" if found.is_committed else "; its upload may have failed"
                raise NotRescued(f"too few fragments: {len(fragments)} intact, and {needed} are needed{cause}")
            yield from decoder.decode(fragments)
    except (BadFragment, ErasureUnavailable) as error:
        raise NotRescued(str(error)) from None
    except KeyError, ValueError:
        raise NotRescued("its metadata has no valid erasure coding scheme") from None


def _intact(
    decoder: Decoder, number: int, archives: Sequence[tuple[int, SalvagedWrite]], needed: int
) -> list[VerifiedFragment]:
    layout = decoder.layout
    found: dict[int, VerifiedFragment] = {}
    for index, archive in archives:
        if index not in found and len(found) < needed:
            try:
                data = archive.read(layout.archive_offset(number), layout.fragment_size(number))
                found[index] = decoder.verify(number, index, data)
            except BadFragment, OSError:
                continue
    return list(found.values())
