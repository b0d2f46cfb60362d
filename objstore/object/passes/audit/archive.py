"""Verifies a fragment archive against its own metadata, for the auditor and for objstore-object-info.

The checksum of the whole archive shows that the drive has what it received. The checks here also find an archive that
was wrong when it arrived: one with another index, of another write, or with a fragment that fails its own checksum.

The scheme comes from the metadata and not from swift.conf, so a mistake in that file cannot condemn intact archives.
"""

import re
from collections.abc import Mapping

from objstore.core.policy import ErasureScheme
from objstore.core.wire.fragments import FRAGMENT_INDEX, OBJECT_ETAG, OBJECT_LENGTH, SCHEME, SEGMENT_SIZE
from objstore.core.wire.header_values import count
from objstore.storage.erasure.decoder import Decoder
from objstore.storage.erasure.header import BadFragment
from objstore.storage.erasure.layout import Layout
from objstore.storage.erasure.library import unavailable_reason

_SCHEME = re.compile(r"(\w+) ([0-9]{1,3})\+([0-9]{1,3})\Z")


class ArchiveChecker:
    """Takes an archive in pieces of any size, and keeps at most one fragment in memory.

    index: The index in the archive's name.
    problem: The first defect, or None. If the metadata names no scheme that this machine knows, only it is checked.
    """

    def __init__(self, headers: Mapping[str, str], index: int, size: int) -> None:
        self.problem: str | None = None
        self._index = index
        self._number = 0
        self._pending = bytearray()
        self._decoder: Decoder | None = None
        if headers.get(FRAGMENT_INDEX) != str(index):
            self.problem = f"its name has the fragment index {index}, but its metadata {headers.get(FRAGMENT_INDEX)}"
        elif not headers.get(OBJECT_ETAG) or headers.get(OBJECT_LENGTH) != str(count(headers, OBJECT_LENGTH)):
            self.problem = "its metadata lacks the ETag or the length of the object"
        elif (scheme := _scheme_of(headers)) is not None:
            layout = Layout(scheme, count(headers, OBJECT_LENGTH))
            if layout.archive_size == size:
                self._decoder = Decoder(layout, headers[OBJECT_ETAG])
            else:
                self.problem = f"it holds {size} bytes, but an archive of its object has {layout.archive_size}"

    def update(self, data: bytes) -> None:
        decoder, pending = self._decoder, self._pending
        if decoder is None or self.problem is not None:
            return
        pending += data
        layout = decoder.layout
        while self._number < layout.segment_count and len(pending) >= (size := layout.fragment_size(self._number)):
            try:
                decoder.verify(self._number, self._index, pending[:size])
            except BadFragment as error:
                self.problem = str(error)
                return
            del pending[:size]
            self._number += 1


def _scheme_of(headers: Mapping[str, str]) -> ErasureScheme | None:
    matched, segment_size = _SCHEME.match(headers.get(SCHEME, "")), count(headers, SEGMENT_SIZE)
    if matched is None or not segment_size:
        return None
    try:
        scheme = ErasureScheme(int(matched[2]), int(matched[3]), matched[1], segment_size)
    except ValueError:
        return None
    return scheme if unavailable_reason(scheme) is None else None
