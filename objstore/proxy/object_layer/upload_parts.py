"""Reads the parts of one multipart upload, from their listing or from the object servers.

The methods raise StoreUnavailable.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from itertools import islice

from objstore.core.body_checksum import SIZES, Checksum
from objstore.core.http.headers import BODY_CHECKSUM
from objstore.core.names import ClientPath
from objstore.core.row_etag import split
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import CHECKSUM_PARAMETER, PART_NUMBER_MAX, is_id, part_name, place_of_parts
from objstore.core.wire.consistency.times import timestamp_in
from objstore.proxy.adapter.bound import BoundStore


@dataclass(frozen=True, slots=True)
class UploadedPart:
    """A stored part. modified has the format of Swift listings."""

    number: int
    etag: str
    size: int
    modified: str = ""
    checksum: Checksum | None = None

    def is_later_than(self, ticks: int) -> bool:
        return Timestamp.from_isoformat(self.modified).ticks > ticks


class UploadParts:
    """The parts of an upload of a key. Those of an upload that Swift has completed are in BUCKET+segments.

    container: The container with the parts.
    prefix: The beginning that all their names share.
    """

    def __init__(self, store: BoundStore, key: ClientPath, upload: str) -> None:
        self._store, self._key, self._upload = store, key, upload
        self.container, self.prefix = place_of_parts(key.container or "", key.obj or "", upload)

    def name(self, number: int) -> str:
        return part_name(self._upload, number) if is_id(self._upload) else f"{self.prefix}{number}"

    def path(self, name: str) -> ClientPath:
        return self._key._replace(container=self.container, obj=name)

    def listed(self, after: int = 0, most: int = PART_NUMBER_MAX, others: set[str] | None = None) -> list[UploadedPart]:
        """Returns the listed parts whose numbers are greater than `after`, in order.

        others: Receives the other names that the listing reaches. Those follow all parts.
        """
        if is_id(self._upload):
            return list(islice(self._rows(self.name(after) if after else "", most, others), most))
        # Swift's numbers have no leading zeros, so the listing has 10 before 2.
        found = sorted(self._rows("", 0, others), key=lambda part: part.number)
        return [part for part in found if part.number > after][:most]

    def stored(self, number: int) -> UploadedPart | None:
        """Returns a part as the object servers have it, regardless of the listing."""
        if not (found := self._store.head(self.path(self.name(number)))).is_there:
            return None
        headers = found.headers
        checksum, at = Checksum.load(headers.get(BODY_CHECKSUM, "")), timestamp_in(headers, "x-timestamp")
        etag, size = headers["etag"].strip('"'), int(headers["content-length"])
        return UploadedPart(number, etag, size, at.isoformat, checksum)

    def _rows(self, after: str, expected: int, others: set[str] | None) -> Iterator[UploadedPart]:
        for row in self._store.rows(self.path(""), self.prefix, after=after, expected=expected):
            number = row["name"][len(self.prefix) :]
            if number.isascii() and number.isdigit():
                etag, parameters = split(row["hash"])
                algorithm, _, value = parameters.get(CHECKSUM_PARAMETER, "").partition(":")
                checksum = Checksum(algorithm, value) if algorithm in SIZES else None
                yield UploadedPart(int(number), etag, row["bytes"], row["last_modified"], checksum)
            elif others is not None:
                others.add(row["name"])
