"""CompleteMultipartUpload: the object is a static large object of the parts, which both APIs read.

What has to be known of the parts stands in their listing. Where that says something else than the client, and where a
part was replaced, its own servers are asked: its row may be late. The manifest of an object with more than TOGETHER
parts names others, of so many parts each: a range costs two short ones to read, however many parts there are.

Order: the object is stored, then a record that the upload is complete, then what says that it has begun goes. After a
crash in between the client completes the upload again. A client that completes a finished upload gets the first answer.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from xml.etree.ElementTree import Element

from objstore.core.headers import environ_key
from objstore.core.names import quoted, text_of
from objstore.core.uploads import KEY, PART_NUMBER_MAX, PARTS, S3_ETAG, UPLOAD_ID, State, upload_name
from objstore.http import environ as keys
from objstore.http.environ import Hidden, KnownSegment
from objstore.http.gateways import url_scheme
from objstore.http.response import Response
from objstore.http.status import HTTPStatus
from objstore.runtime.several import several
from objstore.s3 import checksums
from objstore.s3.call import VERSION_ID, Call, written_version
from objstore.s3.checksums import Checksum
from objstore.s3.conditions import WriteCondition
from objstore.s3.documents import Content, document, parsed, text_in
from objstore.s3.errors import S3Error
from objstore.s3.multipart.checksum_kind import ChecksumKind
from objstore.s3.multipart.policy_values import STORED as POLICY_VALUES
from objstore.s3.multipart.policy_values import continued_upload
from objstore.s3.multipart.upload import KIND, Part, Upload, kind_of
from objstore.s3.patience import patient
from objstore.wire.container_update import ROW_ETAG, SENT_OVERRIDE

TOGETHER = 128
"""Parts of a manifest: some 30 KB of it."""
_AT_ONCE = 8
_OBJECT_SIZE = "HTTP_X_AMZ_MP_OBJECT_SIZE"
_TAKEN_OVER = ("cache-control", "content-disposition", "content-encoding", "content-language", "expires")
_TAKEN_OVER_PREFIXES = ("x-object-meta-", "x-object-sysmeta-", "x-object-transient-sysmeta-")
_NOT_TAKEN_OVER = frozenset({KIND, POLICY_VALUES, ROW_ETAG})
_SWIFTS_TYPE, _SWIFTS_HAS_TYPE = "x-object-sysmeta-s3api-content-type", "x-object-sysmeta-s3api-has-content-type"
_PUT_MANIFEST = "multipart-manifest=put"
_ROW_SIZE = f"{SENT_OVERRIDE}size"
"""Set to 0 for manifests: the parts count for the bucket's size already. Listings show the size of the whole."""


@dataclass(frozen=True, slots=True)
class Wanted:
    """A part as the client lists it. checksum: value by algorithm."""

    number: int
    etag: str
    checksums: Mapping[str, str]


def complete(call: Call) -> Response:
    upload = continued_upload(call)
    wanted = wanted_parts(parsed(call.body(), "CompleteMultipartUpload"))
    return patient(call.environ, lambda: _finished(call, upload, wanted))


def _finished(call: Call, upload: Upload, wanted: Sequence[Wanted]) -> Response:
    record = _Record(call, upload)
    try:
        result = _completed(call, upload, wanted, record)
    except S3Error as error:
        found = record.read() if error.code == "NoSuchUpload" else None
        if found is None:
            raise
        result = found
    return _answer(call, result)


def _completed(call: Call, upload: Upload, wanted: Sequence[Wanted], record: _Record) -> _Result:
    """Raises S3Error."""
    begun = upload.begun()
    known = {part.number: part for part in upload.current_parts()}
    parts = several(_AT_ONCE, lambda each: _found(upload, each, known.get(each.number)), wanted)
    _check_sizes(call, parts)
    kind = kind_of(begun)
    checksum = kind.of_parts([(part.checksum, part.size) for part in parts]) if kind is not None else None
    _check_checksum(call, kind, checksum)
    result = _stored(call, upload, begun, parts, _Result(_etag(parts), checksum, is_chosen=_is_chosen(kind)))
    record.write(result)
    unused = sorted(known.keys() - {part.number for part in parts})
    upload.delete([upload.name, *(upload.part_name(number) for number in unused)])
    return result


# What the client wants


def wanted_parts(root: Element) -> list[Wanted]:
    """Raises S3Error."""
    found: list[Wanted] = []
    for element in root.findall("Part"):
        number, etag = text_in(element, "PartNumber") or "", text_in(element, "ETag")
        if not (number.isascii() and number.isdigit()) or etag is None:
            raise S3Error("MalformedXML", "Every Part element must have a PartNumber and an ETag.")
        said = {name: text_in(element, f"Checksum{name.upper()}") for name in checksums.SIZES}
        values = {name: value for name, value in said.items() if value}
        found.append(Wanted(int("0" + number.lstrip("0")[:9]), etag.strip('"').lower(), values))
        if len(found) > PART_NUMBER_MAX:
            raise S3Error("InvalidArgument", f"An upload can have at most {PART_NUMBER_MAX} parts.")
        if len(found) > 1 and found[-1].number <= found[-2].number:
            raise S3Error("InvalidPartOrder")
    if not found:
        raise S3Error("MalformedXML", "The request must list at least one Part.")
    return found


def _found(upload: Upload, wanted: Wanted, known: Part | None) -> Part:
    """A part that is the one the client means. Raises S3Error."""
    part = known
    if part is None or part.etag != wanted.etag:
        part = upload.part(wanted.number)
    if part is None or part.etag != wanted.etag:
        raise _invalid(wanted, "it is missing, or its ETag does not match")
    checksum = part.checksum
    if checksum is not None and wanted.checksums.get(checksum.algorithm, checksum.value) != checksum.value:
        raise _invalid(wanted, f"its {checksum.algorithm.upper()} checksum does not match")
    return part


def _invalid(wanted: Wanted, why: str) -> S3Error:
    fields = {"PartNumber": str(wanted.number), "ETag": wanted.etag}
    return S3Error("InvalidPart", f"Part {wanted.number} cannot be used: {why}.", fields)


def _check_sizes(call: Call, parts: Sequence[Part]) -> None:
    """Raises S3Error."""
    least = call.settings.min_segment_size
    small = next((part for part in parts[:-1] if part.size < least), None)
    if small is not None:
        fields = {"ProposedSize": str(small.size), "MinSizeAllowed": str(least), "PartNumber": str(small.number)}
        raise S3Error("EntityTooSmall", fields=fields)
    said = call.environ.get(_OBJECT_SIZE)
    size = sum(part.size for part in parts)
    if said is not None and said != str(size):
        raise S3Error("InvalidRequest", f"The parts total {size} bytes, but x-amz-mp-object-size is {said[:20]}.")


def _check_checksum(call: Call, kind: ChecksumKind | None, found: Checksum | None) -> None:
    """What the client says of the whole object. Raises S3Error."""
    type_ = call.environ.get("HTTP_X_AMZ_CHECKSUM_TYPE")
    if kind is not None and kind.is_chosen and type_ not in (None, kind.type):
        raise S3Error("InvalidRequest", f"The upload was created with the checksum type {kind.type}.")
    for algorithm in checksums.SIZES:
        said: str | None = call.header(checksums.HEADER + algorithm)
        if said is None:
            continue
        if found is None or found.algorithm != algorithm:
            why = (
                f"The upload was not created with the checksum algorithm {algorithm.upper()}, which this request names."
            )
            raise S3Error("InvalidRequest", why)
        if said not in (found.value, found.value.partition("-")[0]):
            raise S3Error("BadDigest", f"The {algorithm.upper()} of the object is {found.value}, not {said[:80]}.")


def _is_chosen(kind: ChecksumKind | None) -> bool:
    return kind is not None and kind.is_chosen


def _etag(parts: Sequence[Part]) -> str:
    """S3's, of an object of these parts."""
    digests = b"".join([bytes.fromhex(part.etag) for part in parts])
    return f"{hashlib.md5(digests, usedforsecurity=False).hexdigest()}-{len(parts)}"


# The object


@dataclass(frozen=True, slots=True)
class _Result:
    """etag: without quotes. is_chosen: a client asked for the checksum."""

    etag: str
    checksum: Checksum | None
    version: str = ""
    is_chosen: bool = False


def _stored(call: Call, upload: Upload, begun: Mapping[str, str], parts: Sequence[Part], result: _Result) -> _Result:
    """Raises S3Error."""
    condition = WriteCondition.of(call)
    if condition is not None:
        condition.check()
    commit = _Commit(upload)
    segments = [
        KnownSegment(f"/{upload.container}/{upload.part_name(part.number)}", part.etag, part.size, part.modified)
        for part in parts
        if part.size
    ]
    headers = _object_headers(begun)
    headers[environ_key(_ROW_SIZE)] = "0"
    headers[environ_key(UPLOAD_ID)] = upload.id
    headers[environ_key(S3_ETAG)] = result.etag
    headers[environ_key(ROW_ETAG)] = f"; s3_etag={result.etag}"
    if result.checksum is not None:
        headers[checksums.STORED_KEY] = result.checksum.stored + ("" if result.is_chosen else checksums.NOT_CHOSEN)
    if len(segments) > TOGETHER:
        headers[environ_key(PARTS)] = f"{len(segments)}/{TOGETHER}"
        firsts = range(0, len(segments), TOGETHER)
        segments = several(_AT_ONCE, lambda first: _joined(call, upload, segments, first), firsts)
    facts = {keys.SEGMENTS: segments, keys.BEFORE_COMMIT: commit.refusal}
    answer = call.forward("PUT", query=_PUT_MANIFEST, headers=headers, condition=condition, facts=facts)
    if not answer.is_success:
        if commit.problem is not None:
            answer.discard()
            raise commit.problem
        raise call.failure(answer)
    answer.discard()
    return replace(result, version=answer.headers.get(VERSION_ID, ""))


class _Commit:
    """What is looked at right before the object is stored: whether the upload still goes on. Somebody may have given it
    up, or completed it, in the meantime. problem: why it was refused."""

    def __init__(self, upload: Upload) -> None:
        self.problem: S3Error | None = None
        self._upload = upload

    def refusal(self) -> Response | None:
        """http.hooks.BeforeCommit."""
        try:
            self._upload.begun(is_newest=True)
        except S3Error as error:
            self.problem = error
            return Response(error.status)
        return None


def _joined(call: Call, upload: Upload, segments: Sequence[KnownSegment], first: int) -> KnownSegment:
    """A manifest of some parts, as the segment of the object's own. Raises S3Error."""
    some = segments[first : first + TOGETHER]
    name = upload.manifest_name(first + 1)
    facts = {**upload.place(name), keys.SEGMENTS: some}
    answer = call.ask(
        "PUT", key=call.key, query=_PUT_MANIFEST, headers={KEY: quoted(call.key), _ROW_SIZE: "0"}, facts=facts
    )
    if not answer.is_success:
        raise call.failure(answer)
    answer.discard()
    size = sum(segment.size for segment in some)
    return KnownSegment(f"/{upload.container}/{name}", answer.headers["etag"].strip('"'), size, is_manifest=True)


def _object_headers(begun: Mapping[str, str]) -> dict[str, str]:
    """What was said of the object when its upload began, as environ keys."""
    found = {"CONTENT_TYPE": begun.get("content-type", "")}
    if _SWIFTS_HAS_TYPE in begun:
        found["CONTENT_TYPE"] = begun.get(_SWIFTS_TYPE, "")
    for name, value in begun.items():
        is_taken = name in _TAKEN_OVER or name.startswith(_TAKEN_OVER_PREFIXES)
        if is_taken and name not in _NOT_TAKEN_OVER and name not in (_SWIFTS_TYPE, _SWIFTS_HAS_TYPE):
            found[environ_key(name)] = value
    return found


class _Record:
    """What says that an upload is complete, for who asks again, and for as long as its parts are there."""

    def __init__(self, call: Call, upload: Upload) -> None:
        self._call = call
        self._facts = {keys.HIDDEN: Hidden(upload_name(State.DONE, call.key, upload.id))}
        self._upload = upload.id

    def read(self) -> _Result | None:
        """Raises S3Error."""
        answer = self._call.ask("HEAD", key=self._call.key, facts=self._facts)
        answer.discard()
        if answer.status == HTTPStatus.NOT_FOUND:
            return None
        if not answer.is_success:
            raise self._call.failure(answer)
        headers = answer.headers
        checksum = Checksum.load(headers.get(checksums.STORED, ""))
        return _Result(headers.get(S3_ETAG, ""), checksum, headers.get(_VERSION, ""))

    def write(self, result: _Result) -> None:
        """Raises S3Error."""
        headers = {UPLOAD_ID: self._upload, S3_ETAG: result.etag, "content-type": "application/octet-stream"}
        if result.version:
            headers[_VERSION] = result.version
        if result.checksum is not None:
            headers[checksums.STORED] = result.checksum.stored
        answer = self._call.ask("PUT", key=self._call.key, headers=headers, facts=self._facts)
        if not answer.is_success:
            raise self._call.failure(answer)
        answer.discard()


_VERSION = "x-object-sysmeta-objstore-version"


def _answer(call: Call, result: _Result) -> Response:
    environ = call.environ
    place = f"{url_scheme(environ)}://{environ.get('HTTP_HOST', '')}"
    content: list[tuple[str, Content]] = [
        ("Location", place + quoted(text_of(environ["PATH_INFO"]))),
        ("Bucket", call.bucket),
        ("Key", call.key),
        ("ETag", f'"{result.etag}"'),
    ]
    if result.checksum is not None:
        content += [(result.checksum.element, result.checksum.value), ("ChecksumType", result.checksum.type)]
    headers = {"content-type": "application/xml", **written_version({VERSION_ID: result.version or "null"})}
    return Response(HTTPStatus.OK, headers, document("CompleteMultipartUploadResult", content))


OPERATIONS = {("POST", "object", "uploadId"): complete}
