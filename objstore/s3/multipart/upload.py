"""An upload as it is stored: an empty object that has the metadata of the one to come, and the parts beside it.

Both lie behind the bucket (core/uploads.py), where no client sees them. What Swift's own S3 API has begun lies in a
container of its own, and is gone on with there.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple
from urllib.parse import quote, unquote

from objstore.core.names import quoted, wsgi_of
from objstore.core.row_etag import split
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import (
    MARKS_HUNDREDS,
    PART_NUMBER_MAX,
    State,
    again_name,
    hidden_container,
    is_id,
    manifest_name,
    part_name,
    parts_prefix,
    swifts_container,
    swifts_prefix,
    upload_name,
)
from objstore.http import environ as keys
from objstore.http.environ import Hidden
from objstore.http.listing_rows import Row
from objstore.http.status import HTTPStatus
from objstore.http.subrequest import SubResponse
from objstore.runtime.several import several
from objstore.s3 import checksums
from objstore.s3.call import Call
from objstore.s3.checksums import Checksum
from objstore.s3.documents import Content
from objstore.s3.errors import S3Error
from objstore.s3.listings import LISTING_BYTES_MAX
from objstore.s3.multipart.checksum_kind import ChecksumKind

KIND = "x-object-sysmeta-objstore-upload"
"""On what says that an upload has begun: the checksum that its object will have, and its Parties."""
_ASKED_AT_ONCE = _DELETED_AT_ONCE = 8
CHECKSUM_PARAMETER = "checksum"
"""Of the row of a part: <algorithm>:<base64>; of the row of an upload: its KIND, with `/` for what follows."""


@dataclass(frozen=True, slots=True)
class Part:
    """modified: as in listings of the Storage API."""

    number: int
    etag: str
    size: int
    modified: str = ""
    checksum: Checksum | None = None


class Upload:
    """One of the key that a call is about. container: where its parts lie, as text."""

    def __init__(self, call: Call, upload: str, *, is_authorized: bool = False) -> None:
        """is_authorized: the client may see its parts, which otherwise takes the right to write to the bucket."""
        self.id = upload
        self._is_authorized = is_authorized
        self._call = call
        self._is_swifts = not is_id(upload)
        bucket = call.bucket
        self.container = swifts_container(bucket) if self._is_swifts else hidden_container(bucket)
        self._prefix = swifts_prefix(call.key, upload) if self._is_swifts else parts_prefix(upload)

    @classmethod
    def of(cls, call: Call) -> Upload:
        """The one that the client names. Raises S3Error."""
        upload = call.query["uploadId"]
        if not upload or "/" in upload or "\0" in upload:
            raise S3Error("NoSuchUpload", fields={"UploadId": upload})
        return cls(call, upload)

    @property
    def name(self) -> str:
        """Of the object that says that it has begun."""
        if self._is_swifts:
            return self._prefix[:-1]
        return upload_name(State.OPEN, self._call.key, self.id)

    def part_name(self, number: int) -> str:
        return f"{self._prefix}{number}" if self._is_swifts else part_name(self.id, number)

    def manifest_name(self, first: int) -> str:
        """Of a manifest of some of the object's parts. first: which it begins with, from 1."""
        return f"{self._prefix}m{first:05d}" if self._is_swifts else manifest_name(self.id, first)

    def place(self, name: str) -> Mapping[str, Any]:
        """What directs a request of the call's own object to an object of the upload (facts of Call.forward)."""
        if self._is_swifts:
            return {"PATH_INFO": wsgi_of(self._call.path(self._call.account, self.container, name))}
        return {keys.HIDDEN: Hidden(name)}

    def ask(self, method: str, name: str, *, query: str = "", headers: Mapping[str, str] | None = None) -> SubResponse:
        """About an object of the upload, or ("") about the container."""
        bucket, key, facts = self._call.bucket, self._call.target.key, {keys.HIDDEN: Hidden(name)}
        if self._is_swifts:
            bucket, key, facts = self.container, name or None, {}
        return self._call.ask(
            method, bucket=bucket, key=key, query=query, headers=headers, is_authorized=self._is_authorized, facts=facts
        )

    def begun(self, *, is_newest: bool = False) -> Mapping[str, str]:
        """The headers of the object to come. is_newest: whatever a single server knows. Raises S3Error when there is no
        such upload, or none any more."""
        answer = self.ask("HEAD", self.name, headers={"x-newest": "true"} if is_newest else None)
        answer.discard()
        if answer.status == HTTPStatus.NOT_FOUND:
            raise self.missing()
        if not answer.is_success:
            raise self._call.failure(answer)
        return answer.headers

    def end(self) -> None:
        """Give it up, with its parts. Raises S3Error."""
        if self._is_swifts:
            self.begun()
            names = [self.name, *(self.part_name(part.number) for part in self.parts())]
            self.delete(names)
            return
        facts = {keys.HIDDEN: Hidden(self.name, takes_parts=True)}
        answer = self._call.ask("DELETE", key=self._call.key, facts=facts)
        answer.discard()
        if answer.status == HTTPStatus.NOT_FOUND:
            raise self.missing()
        if not answer.is_success:
            raise self._call.failure(answer)

    def delete(self, names: Sequence[str]) -> None:
        """Objects of the upload. Raises S3Error."""
        for answer in several(_DELETED_AT_ONCE, lambda name: self.ask("DELETE", name), names):
            answer.discard()
            if not answer.is_success and answer.status != HTTPStatus.NOT_FOUND:
                raise self._call.failure(answer)

    def missing(self) -> S3Error:
        return S3Error("NoSuchUpload", fields={"UploadId": self.id})

    # Its parts

    def parts(self, after: int = 0, most: int = PART_NUMBER_MAX) -> list[Part]:
        """Those with higher numbers than after, in order, as the listing has them. Raises S3Error."""
        if self._is_swifts:
            # Their numbers have no leading zeros: 10 comes before 2.
            found = sorted(self._listed(""), key=lambda part: part.number)
            return [part for part in found if part.number > after][:most]
        found = []
        for part in self._listed(self.part_name(after) if after else "", most):
            found.append(part)
            if len(found) == most:
                break
        return found

    def current_parts(self, after: int = 0, most: int = PART_NUMBER_MAX) -> list[Part]:
        """As parts(), but those that may have been replaced, whose rows may be late, as their servers know them. Raises
        S3Error."""
        found = self.parts(after, most)
        if not found:
            return found
        hundreds = self._replaced(sorted({part.number // 100 for part in found}))
        current = several(
            _ASKED_AT_ONCE, lambda part: self.part(part.number) if part.number // 100 in hundreds else part, found
        )
        return [part for part in current if part is not None]

    def completed_part(self, position: int, count: int) -> Part | None:
        """The part at a position, counted from 1, of a completed upload with `count` parts. The client may have skipped
        part numbers. Returns None while unused parts still make the position ambiguous. Raises S3Error."""
        if not self.parts(count, 1):
            return self.part(position)
        listed = self.parts()
        return self.part(listed[position - 1].number) if position <= len(listed) == count else None

    def note_replacement(self, number: int, checksum: Checksum | None) -> None:
        """Before a part is stored: where there is one with another checksum, its row may be late, which is noted. Of
        two that come at the same time nobody notes it. Raises S3Error."""
        if self._is_swifts:
            return
        old = self.part(number)
        if old is None or (checksum is not None and old.checksum == checksum):
            return
        # That of the hundred first: nobody looks for it without the other.
        self._mark(again_name(self.id, number // 100))
        self._mark(again_name(self.id))

    def _mark(self, name: str) -> None:
        """Raises S3Error."""
        # What is there stays: without MARKS_HUNDREDS it says more, and an earlier release made it.
        headers = {"content-type": "application/octet-stream", MARKS_HUNDREDS: "yes", "if-none-match": "*"}
        answer = self.ask("PUT", name, headers=headers)
        answer.discard()
        if not answer.is_success and answer.status != HTTPStatus.PRECONDITION_FAILED:
            raise self._call.failure(answer)

    def _replaced(self, hundreds: Sequence[int]) -> Collection[int]:
        """Those with a part that may have been replaced. Raises S3Error."""
        if self._is_swifts:
            return hundreds  # Its own servers note nothing.
        mark = self._marked(again_name(self.id))
        if mark is None:
            return ()
        if MARKS_HUNDREDS not in mark:
            return hundreds
        marks = several(_ASKED_AT_ONCE, lambda hundred: self._marked(again_name(self.id, hundred)), hundreds)
        return {hundred for hundred, found in zip(hundreds, marks, strict=True) if found is not None}

    def _marked(self, name: str) -> Mapping[str, str] | None:
        """The headers of a mark; None where there is none. Raises S3Error."""
        answer = self.ask("HEAD", name, headers={"x-newest": "true"})
        answer.discard()
        if answer.status == HTTPStatus.NOT_FOUND:
            return None
        if not answer.is_success:
            raise self._call.failure(answer)
        return answer.headers

    def _listed(self, marker: str, most: int = PART_NUMBER_MAX) -> Iterator[Part]:
        """most: how many are wanted. As many as a listing gives are read at once, or those few."""
        limit = f"&limit={most}" if most <= self._call.settings.max_bucket_listing else ""
        while True:
            query = f"format=json&prefix={quoted(self._prefix)}&marker={quoted(marker)}{limit}"
            rows = rows_of(self._call, self.ask("GET", "", query=query))
            for row in rows:
                number = row["name"][len(self._prefix) :]
                if number.isascii() and number.isdigit():
                    yield _part(int(number), row)
            if not rows:
                return
            marker = rows[-1]["name"]

    def part(self, number: int) -> Part | None:
        """As its servers know it, whatever the listing says. Raises S3Error."""
        answer = self.ask("HEAD", self.part_name(number), headers={"x-newest": "true"})
        answer.discard()
        if answer.status == HTTPStatus.NOT_FOUND:
            return None
        if not answer.is_success:
            raise self._call.failure(answer)
        headers = answer.headers
        checksum = Checksum.load(headers.get(checksums.STORED, ""))
        modified = Timestamp.parse(headers["x-timestamp"]).isoformat
        return Part(number, headers["etag"].strip('"'), int(headers["content-length"]), modified, checksum)


class Parties(NamedTuple):
    """The account that began an upload and the one that will own its object. "" stands for the bucket's owner."""

    initiator: str = ""
    owner: str = ""

    @classmethod
    def load(cls, text: str) -> Parties:
        """text: the upload's KIND header, or the hash of its row."""
        parameters = split(text)[1]
        return cls(*(unquote(parameters.get(name, "")) for name in cls._fields))

    @property
    def parameters(self) -> dict[str, str]:
        """What is added to the upload's KIND header and to its row."""
        return {name: quote(account, safe="") for name, account in self._asdict().items() if account}

    def elements(self, bucket_owner: str) -> list[tuple[str, Content]]:
        return [
            (name, [("ID", account or bucket_owner), ("DisplayName", account or bucket_owner)])
            for name, account in (("Initiator", self.initiator), ("Owner", self.owner))
        ]


def kind_of(headers: Mapping[str, str]) -> ChecksumKind | None:
    """headers: of begun()."""
    return ChecksumKind.load(headers.get(KIND, ""))


def rows_of(call: Call, answer: SubResponse) -> list[Row]:
    """Of a listing; none of a container that is not there. Raises S3Error."""
    if answer.status in (HTTPStatus.NOT_FOUND, HTTPStatus.NO_CONTENT):
        answer.discard()
        return []
    if not answer.is_success:
        raise call.failure(answer)
    found: list[Row] = call.json(answer, LISTING_BYTES_MAX)
    return found


def _part(number: int, row: Row) -> Part:
    etag, parameters = split(row["hash"])
    algorithm, _, value = parameters.get(CHECKSUM_PARAMETER, "").partition(":")
    checksum = Checksum(algorithm, value) if algorithm in checksums.SIZES else None
    return Part(number, etag, row["bytes"], row["last_modified"], checksum)
