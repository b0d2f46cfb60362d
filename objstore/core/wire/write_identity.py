"""The identity of a PUT, which tells two writes of one name with the same timestamp apart. Pure.

Object servers, quorum reads and the reconstructor all use it. Header names are in lower case.
"""

from collections.abc import Mapping
from typing import NamedTuple

from objstore.core.memo import by_name
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.fragments import FRAGMENT_INDEX, OBJECT_ETAG
from objstore.core.wire.object_read import CHANGED, WRITTEN

_SYSMETA = "x-object-sysmeta-"
_METADATA = ("x-object-meta-", "x-object-transient-sysmeta-", _SYSMETA)
_OF_ONE_DRIVE = (f"{_SYSMETA}objstore-crc32c", FRAGMENT_INDEX)


class WriteIdentity(NamedTuple):
    """The values that all replicas or fragments of one PUT share. `metadata` is sorted."""

    etag: str
    content_type: str
    metadata: tuple[tuple[str, str], ...]

    @classmethod
    def of(cls, headers: Mapping[str, str]) -> WriteIdentity:
        """Takes the headers that a drive stores, or returns for a read."""
        metadata = [(name, value) for name in filter(_is_shared_metadata, headers) if (value := headers[name])]
        etag = headers.get(OBJECT_ETAG) or headers.get("etag", "").strip('"')
        return cls(etag, headers.get("content-type", ""), tuple(sorted(metadata)))

    def below_post(self) -> WriteIdentity:
        """Returns the part that no POST changes."""
        return WriteIdentity(self.etag, "", tuple(item for item in self.metadata if item[0].startswith(_SYSMETA)))


@by_name
def _is_shared_metadata(name: str) -> bool:
    return name.startswith(_METADATA) and not name.startswith(_OF_ONE_DRIVE)


def is_same_write(stored: Mapping[str, str], received: Mapping[str, str]) -> bool:
    """Returns whether two PUTs, given by their stored headers, have the same body, content type and metadata."""
    return WriteIdentity.of(stored) == WriteIdentity.of(received)


def identities_in(responses: Mapping[int, Mapping[str, str]], timestamp: Timestamp) -> dict[int, WriteIdentity]:
    """Returns the identity in each response that describes a fragment of this version, under the response's key.

    A drive that has a later POST no longer shows the metadata of the PUT. All identities are then reduced to what a
    POST leaves, so that the fragments of one write never appear to be rivals.
    """
    held = {
        key: headers
        for key, headers in responses.items()
        if OBJECT_ETAG in headers and timestamp_in(headers, WRITTEN) == timestamp
    }
    found = {key: WriteIdentity.of(headers) for key, headers in held.items()}
    if any(headers.get(CHANGED) != headers[WRITTEN] for headers in held.values()):
        return {key: identity.below_post() for key, identity in found.items()}
    return found
