"""The extension with which another objstore cluster sends versions. See doc/formats/replicas.md.

Each entry is authorized for its key, and then passes the quota filters as one request to ObjectService.merge(). A
multipart object arrives as an upload of this cluster, so a manifest can name only the parts that came with it.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import takewhile
from typing import Any

from objstore.client.copying.peer_messages import (
    BATCH_BYTES_MAX,
    KNOWS_IMPORTED_IDS,
    LIST_BYTES_MAX,
    MISSING,
    SUBRESOURCE,
    ReplicaEntry,
    decode_entries,
    list_digest,
)
from objstore.client.copying.stores import Outcome
from objstore.client.copying.version import VersionKind, VersionPart
from objstore.core.encryption import ENCRYPTION, SEALED_BODY
from objstore.core.errors import DomainError
from objstore.core.http.headers import BODY_CHECKSUM
from objstore.core.names import quoted, wsgi_of
from objstore.core.replicas import REPLICA
from objstore.core.row_etag import joined
from objstore.core.stubs import STORED_CLASS
from objstore.core.uploads import CHECKSUM_PARAMETER, KEY, UPLOAD_ID, UploadState
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.errors import error_response
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.request_notes import NotedItem, notes_of
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import BytesInput, IteratorInput, SubResponse, call_with_errors
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.authz.admission import VersionEffect, VersionState
from objstore.proxy.object_layer.replicas.headers import written_headers
from objstore.proxy.object_layer.replicas.merge import MERGED, IncomingReplica
from objstore.proxy.object_layer.service import ObjectService
from objstore.proxy.object_layer.upload_parts import UploadedPart
from objstore.proxy.object_layer.uploads import StoredUpload
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.operations.multipart.completion import manifest_of
from objstore.proxy.s3.operations.multipart.upload import uploads_of
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import S3Target
from objstore.proxy.s3.replica_checks import admitted
from objstore.proxy.s3.replica_sender import ReplicaSender
from objstore.runtime.concurrency.bounded_map import bounded_map

_JSON = {"content-type": "application/json"}
_CONCURRENCY = 16
_READ_BYTES = 1 << 18
_METADATA_BYTES = 4096
_DIGEST = re.compile(r"([0-9]{1,9})-[0-9a-f]{64}")
_TRANSIENT = frozenset({"OperationAborted", "RequestTimeout", "SlowDown", "BadDigest", "NoSuchUpload"})
_PART_TYPE = {"content-type": "application/octet-stream"}


def facts(call: S3Call) -> Response:
    """Tells a sender that this bucket can merge replicas. It needs the permission to list the bucket."""
    if (denied := ReplicaSender(call).denial(None, "s3:ListBucket")) is not None:
        raise call.failure(call_with_errors(denied, {}))
    info = call.bucket_info
    content = {"versions": info.has_versions, "lock": info.has_object_lock, KNOWS_IMPORTED_IDS: True}
    return Response(HTTPStatus.OK, _JSON, json.dumps(content).encode())


def merge(call: S3Call) -> Response:
    sender, body = ReplicaSender(call), call.payload or call.environ["wsgi.input"]
    entries = _entries(call, body)
    if len(entries) == 1:
        results = [_result(sender, entries[0], body)]
    else:
        results = _merge_batch(sender, entries, [body.read(entry.body_bytes) for entry in entries])
    return Response(HTTPStatus.OK, _JSON, json.dumps(results).encode())


def _entries(call: S3Call, body: Any) -> list[ReplicaEntry]:
    """Reads the list at the start of the body. Raises S3Error."""
    stated = _DIGEST.fullmatch(call.query[SUBRESOURCE])
    if stated is None or int(stated[1]) > LIST_BYTES_MAX:
        raise S3Error("InvalidArgument", f"{SUBRESOURCE} must describe a list of at most {LIST_BYTES_MAX} bytes.")
    text = body.read(int(stated[1]))
    if list_digest(text) != stated[0]:
        raise S3Error("BadDigest", "The list of entries does not match its digest.")
    try:
        entries = decode_entries(text)
    except ValueError as error:
        raise S3Error("InvalidRequest", f"The list of entries is not valid: {str(error)[:100]}.") from None
    body_bytes = sum(entry.body_bytes for entry in entries)
    if Request(call.environ).content_length != len(text) + body_bytes:
        raise S3Error("InvalidRequest", "Content-Length differs from the size of the entries and their bodies.")
    if len(entries) > 1 and body_bytes > BATCH_BYTES_MAX:
        raise S3Error("InvalidRequest", f"The bodies of several entries must not exceed {BATCH_BYTES_MAX} bytes.")
    return entries


def _merge_batch(
    sender: ReplicaSender, entries: Sequence[ReplicaEntry], bodies: Sequence[bytes]
) -> list[Mapping[str, Any]]:
    """Merges different keys concurrently, and the versions of one key from the oldest to the newest."""
    by_key: dict[str, list[int]] = {}
    for index in sorted(range(len(entries)), key=lambda index: entries[index].version.time):
        by_key.setdefault(entries[index].version.key, []).append(index)
    results: dict[int, Mapping[str, Any]] = {}

    def merge_in_turn(indexes: Sequence[int]) -> None:
        for index in indexes:
            results[index] = _result(sender, entries[index], BytesInput(bodies[index]))

    bounded_map(_CONCURRENCY, merge_in_turn, list(by_key.values()))
    return [results[index] for index in range(len(entries))]


def _result(sender: ReplicaSender, entry: ReplicaEntry, body: Any) -> Mapping[str, Any]:
    """Merges one entry, and notes it for the audit log unless it has changed nothing."""
    call, version, status, code = sender.call, entry.version, int(HTTPStatus.OK), ""
    try:
        result = _EntryMerge(sender, entry, body).run()
    except DomainError as cause:
        if isinstance(cause, S3Error):
            error = cause
        elif (response := error_response(cause)) is not None:
            error = call.failure(call_with_errors(response, {}))
        else:
            raise
        status, code = error.status, error.code
        is_fault = status >= HTTPStatus.INTERNAL_SERVER_ERROR and status != HTTPStatus.NOT_IMPLEMENTED
        outcome = Outcome.UNAVAILABLE if is_fault or code in _TRANSIENT else Outcome.REFUSED
        result = {"outcome": outcome.value, "reason": f"{error.message} ({code})"}
    if code or result["outcome"] == Outcome.APPLIED.value:
        operation = "ReplicateObject" if version.kind is VersionKind.OBJECT else "ReplicateDelete"
        path = wsgi_of(call.path(call.account, call.bucket, version.key))
        notes_of(call.environ).add_item(NotedItem(operation, path, status, code, version.id))
    return result


class _EntryMerge:
    """The requests for one entry. The methods raise S3Error."""

    def __init__(self, sender: ReplicaSender, entry: ReplicaEntry, body: Any) -> None:
        call, version = sender.call, entry.version
        self._version = admitted(call, sender.info, version, is_site=sender.is_site, sender=sender)
        self._offset, self._body = entry.offset, body
        self._terms = sender.terms(version.key)
        self._replica = IncomingReplica(self._version, partial(sender.denial, version.key), self._terms)
        environ = {key: value for key, value in call.environ.items() if not key.startswith("HTTP_X_AMZ_")}
        self._call = call.repeated(environ, S3Target(call.bucket, version.key), call.signed, call.account)

    def run(self) -> Mapping[str, Any]:
        version = self._version
        is_deletion = version.kind is not VersionKind.OBJECT
        # The merge admits each of its effects. This keeps a client without any permission from reading the bucket.
        least = VersionState(is_marker=is_deletion and not version.is_withdrawn)
        if (denied := self._terms.refusal(VersionEffect.CREATE, least)) is not None:
            raise self._call.failure(call_with_errors(denied, {}))
        if version.whole is not None and self._offset is not None:
            outcome = self._merge_body(version.whole)
        else:
            outcome = self._merge("DELETE" if is_deletion else "POST")
        if outcome == MISSING and version.parts:
            return self._merge_parts()
        return {"outcome": outcome, "offset": 0} if outcome == MISSING else {"outcome": outcome}

    def _merge(self, method: str, headers: Mapping[str, str] | None = None, **entries: Any) -> str:
        merging = {keys.OBJECT_CALL: partial(ObjectService.merge, replica=self._replica)}
        return self._send(method, headers, merging | entries)[MERGED]

    def _merge_body(self, whole: VersionPart) -> str:
        try:
            return self._merge("PUT", written_headers(self._version) | _body_headers(whole), **self._input(whole))
        except S3Error as error:
            # A quota refuses the PUT before the merge can find that the bucket has the version.
            if error.code != "EntityTooLarge" or (outcome := self._merge("POST")) == MISSING:
                raise
            return outcome

    def _input(self, part: VersionPart) -> dict[str, Any]:
        def pieces() -> Iterator[bytes]:
            left = part.size_bytes
            while left and (piece := self._body.read(min(left, _READ_BYTES))):
                left -= len(piece)
                yield piece

        return {"wsgi.input": IteratorInput(pieces(), part.size_bytes), "CONTENT_LENGTH": str(part.size_bytes)}

    def _send(
        self, method: str, headers: Mapping[str, str] | None, entries: Mapping[str, Any], query: str = ""
    ) -> Mapping[str, str]:
        call, entries = self._call, {keys.META_VALUE_LENGTH: _METADATA_BYTES, **entries}
        response = call.subrequest(
            method, key=call.key, query=query, headers=headers, is_authorized=True, facts=entries
        )
        if not response.is_success:
            raise call.failure(response)
        response.discard()
        return response.headers

    # Multipart objects

    def _merge_parts(self) -> Mapping[str, Any]:
        version = self._version
        with uploads_of(self._call, "HEAD", is_authorized=True) as uploads:
            found = (uploads.upload(key, each) for key, each, _ in uploads.listed(UploadState.OPEN, f"{version.key}\0"))
            upload = next((each for each in found if (each.open_record() or {}).get(REPLICA) == self._identity), None)
            stored = {(part.number, part.etag) for part in upload.parts.listed()} if upload is not None else set()
            kept = takewhile(lambda part: (part.number, part.etag) in stored, version.parts)
            kept_bytes = sum(part.size_bytes for part in kept)
            if self._offset is None or self._offset > kept_bytes:
                return {"outcome": MISSING, "offset": kept_bytes}
            upload = upload or uploads.upload(version.key, self._create_upload())
            return {"outcome": self._complete(upload, self._offset)}

    @property
    def _identity(self) -> str:
        return f"{self._version.time.normal} {self._version.etag}"

    def _create_upload(self) -> str:
        encryption = {ENCRYPTION: self._version.encryption.dump()} if self._version.encryption else {}
        headers = {REPLICA: self._identity, **_PART_TYPE, **encryption}
        return self._send("PUT", headers, {keys.OBJECT_CALL: ObjectService.create_upload})[UPLOAD_ID]

    def _complete(self, upload: StoredUpload, offset: int) -> str:
        """Stores the parts from `offset` on, and then merges their manifest."""
        call, version, start = self._call, self._version, 0
        # The record has the bucket's default encryption if the source has none, and everything else follows it.
        encrypted = upload.record_headers().get(ENCRYPTION, "")
        encryption = {ENCRYPTION: encrypted} if encrypted else {}
        call.environ[keys.S3_REQUEST] = call.environ[keys.S3_REQUEST]._replace(query={"uploadId": upload.id})
        for part in version.parts:
            if start < offset < start + part.size_bytes:
                raise S3Error("InvalidRequest", "The offset must be the start of a part.")
            if start >= offset:
                headers = {KEY: quoted(version.key), **_PART_TYPE, **encryption, **_body_headers(part)}
                if version.storage_class:
                    headers[STORED_CLASS] = version.storage_class
                put = partial(ObjectService.put_part, upload=upload.id, number=part.number, checksum=lambda: None)
                facts = {keys.OBJECT_CALL: put, keys.PART: (upload.id, part.number), **self._input(part)}
                self._send("PUT", headers, facts)
            start += part.size_bytes
        parts = [UploadedPart(part.number, part.etag, part.size_bytes) for part in version.parts]
        segments, manifest = manifest_of(call, upload, parts, encrypted, is_authorized=True)

        def complete(objects: ObjectService, request: ObjectRequest) -> SubResponse:
            store = partial(objects.merge, request, self._replica)
            return objects.uploads(request).upload(version.key, upload.id).complete(store)

        entries = {keys.OBJECT_CALL: complete, keys.SEGMENTS: segments, **manifest}
        return self._send("PUT", written_headers(version) | encryption, entries, "multipart-manifest=put")[MERGED]


def _body_headers(part: VersionPart) -> dict[str, str]:
    """Returns the headers with which the proxy verifies and stores a body."""
    found = {"etag": part.etag, **({SEALED_BODY: part.sealed} if part.sealed else {})}
    if (checksum := part.checksum) is not None:
        row = joined("", {CHECKSUM_PARAMETER: f"{checksum.algorithm}:{checksum.value}"})
        found |= {BODY_CHECKSUM: checksum.stored, ROW_ETAG: row}
    return found


OPERATIONS = {("GET", "bucket", SUBRESOURCE): facts, ("POST", "bucket", SUBRESOURCE): merge}
