"""CopyObject. The Swift API performs the copy, with the client's permissions on both the source and the target."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from urllib.parse import quote

from objstore.core.activity.record import COPY_SOURCE_ACTION
from objstore.core.body_checksum import FULL_OBJECT, Checksum
from objstore.core.encryption import default_encryption
from objstore.core.http.headers import BODY_CHECKSUM, header_name, title
from objstore.core.imported_ids import HAS_IMPORTED_IDS, MISSING_VERSION, shown_in
from objstore.core.names import quoted, wsgi_of
from objstore.core.snapshots import parse_alias
from objstore.core.wire.object_read import ETAG_IS_AT
from objstore.http.s3_documents import Content, document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import DELETE_MARKER, READ_KEY, UPLOAD_FOOTERS
from objstore.http.wsgi.hooks import COPY_OBSERVER
from objstore.http.wsgi.request_notes import NotedItem, notes_of
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.authz.condition_values import note_copied_version
from objstore.proxy.s3 import encryption
from objstore.proxy.s3.access.initial import new_object_headers
from objstore.proxy.s3.actions import parse_copy_source
from objstore.proxy.s3.call import S3Call, query_of_version, written_version
from objstore.proxy.s3.conditions import WriteCondition
from objstore.proxy.s3.early_headers import announce_object
from objstore.proxy.s3.expiration import expiration_of_write
from objstore.proxy.s3.heartbeat import expect_announcement, with_heartbeat
from objstore.proxy.s3.listed_owners import list_owner
from objstore.proxy.s3.operations import object_lock
from objstore.proxy.s3.protocol import checksums, etags, tags
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.metadata import stored_headers, uninherited_headers
from objstore.proxy.s3.protocol.times import conditional_read, document_time, modified
from objstore.proxy.s3.sharing import claim_for_upload
from objstore.proxy.s3.snapshot_buckets import copied_version
from objstore.runtime.checksum import hasher

SOURCE_HEADER = "HTTP_X_AMZ_COPY_SOURCE"
COPY_BYTES_MAX = 5 << 30
"""Larger objects must be copied in parts."""
VERSION_ID = "x-object-version-id"
_CONDITIONS = {
    "HTTP_X_AMZ_COPY_SOURCE_IF_MATCH": "if-match",
    "HTTP_X_AMZ_COPY_SOURCE_IF_NONE_MATCH": "if-none-match",
    "HTTP_X_AMZ_COPY_SOURCE_IF_MODIFIED_SINCE": "if-modified-since",
    "HTTP_X_AMZ_COPY_SOURCE_IF_UNMODIFIED_SINCE": "if-unmodified-since",
}
_FAILING, _NOT_MODIFIED = ("If-Match", "If-Unmodified-Since"), ("If-None-Match", "If-Modified-Since")
"""The conditions that make a read return 412 and 304, in the order of their evaluation."""
_TRIES = 3


@dataclass(frozen=True, slots=True)
class CopySource:
    """The object that a copy reads. A version of None selects the current one."""

    account: str
    bucket: str
    key: str
    version: str | None

    @classmethod
    def of(cls, call: S3Call) -> CopySource:
        """Parses x-amz-copy-source, which is [/]bucket/key[?versionId=…], encoded as in a query. Raises S3Error."""
        bucket, key, version = parse_copy_source(call.environ[SOURCE_HEADER])
        if not bucket or not key or version == "":
            why = "x-amz-copy-source must have the form bucket/key."
            raise invalid_argument("x-amz-copy-source", call.environ[SOURCE_HEADER], why)
        if (snapshot := parse_alias(bucket)) is not None:
            bucket, version = snapshot[0], copied_version(call, *snapshot, key, version)
        account = call.account_of(bucket)
        expected = call.environ.get("HTTP_X_AMZ_SOURCE_EXPECTED_BUCKET_OWNER")
        if expected is not None and expected != call.owner_of(account):
            raise S3Error("AccessDenied", f"The source bucket is not owned by {expected[:80]!r}.")
        encryption.prepare_source(call)
        return cls(account, bucket, key, version)

    @property
    def query(self) -> str:
        return "" if self.version is None else f"version-id={quote(self.version, safe='')}"

    def head(self, call: S3Call) -> Mapping[str, str]:
        """Returns the source's headers. Raises S3Error if the source is missing or a precondition on it fails."""
        conditions = {name: call.environ[key] for key, name in _CONDITIONS.items() if key in call.environ}
        if "if-match" in conditions:
            conditions.pop("if-unmodified-since", None)  # If-Match overrides the date.
        if conditions:
            conditions[ETAG_IS_AT] = etags.STORED
        is_unknown = call.settings.minio.is_unknown_version(self.version or "")
        is_missing = is_unknown and HAS_IMPORTED_IDS not in call.info(self.account, self.bucket).sysmeta
        query = query_of_version(MISSING_VERSION) if is_missing else self.query
        head = partial(call.subrequest, "HEAD", account=self.account, bucket=self.bucket, key=self.key, query=query)
        response = conditional_read(lambda headers: head(headers=headers), conditions)
        response.discard()
        path = wsgi_of(call.path(self.account, self.bucket, self.key))
        notes_of(call.environ).add_item(NotedItem(COPY_SOURCE_ACTION, path, response.status, "", self.version or ""))
        if response.status in (HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED):
            possible = _FAILING if response.status == HTTPStatus.PRECONDITION_FAILED else _NOT_MODIFIED
            failed = next((name for name in possible if name.lower() in conditions), possible[0])
            fields = {"Condition": f"x-amz-copy-source-{failed}"}
            raise S3Error("PreconditionFailed", "A precondition on the copy source is not met.", fields)
        if response.status == HTTPStatus.NOT_FOUND:
            if self.version is None:
                raise S3Error("NoSuchKey", fields={"Key": self.key})
            if DELETE_MARKER in response.headers:
                raise S3Error("InvalidRequest", "The source's version is a delete marker, which cannot be copied.")
            raise S3Error("NoSuchVersion", fields={"Key": self.key, "VersionId": self.version})
        if not response.is_success:
            raise call.failure(response)
        encryption.check_read(call, response.headers)
        note_copied_version(call.environ, self.bucket, self.key, response.headers)
        return response.headers


def copy(call: S3Call) -> Response:
    """Handles a PUT that has x-amz-copy-source."""
    source = CopySource.of(call)
    replaces = _directive(call) == "REPLACE"
    is_same = (source.account, source.bucket, source.key) == (call.account, call.bucket, call.key)
    if is_same and source.version is None and not replaces and not _changes_storage(call):
        why = "To copy an object to itself, replace its metadata (x-amz-metadata-directive: REPLACE)."
        raise S3Error("InvalidRequest", why)
    expect_announcement(call.environ)
    return with_heartbeat(call.environ, lambda: _run_copy(call, source, replaces=replaces))


def _changes_storage(call: S3Call) -> bool:
    """Returns whether a copy changes the storage class, website redirect, tags, checksum or encryption."""
    environ = call.environ
    if "HTTP_X_AMZ_STORAGE_CLASS" in environ or uninherited_headers(environ) or encryption.is_stated(call):
        return True
    if environ.get("HTTP_X_AMZ_TAGGING_DIRECTIVE") == "REPLACE" or checksums.requested_algorithm(environ):
        return True
    if environ.get(READ_KEY) is not None:  # The copy does not inherit the customer's key of its source.
        return True
    return default_encryption(call.known_sysmeta) is not None


def _run_copy(call: S3Call, source: CopySource, *, replaces: bool) -> Response:
    condition = WriteCondition.of(call)
    if condition is not None:
        condition.check()
    for _ in range(_TRIES):
        found = source.head(call)
        if _size_of(found) > COPY_BYTES_MAX:
            raise S3Error("InvalidRequest", "The source is larger than 5 GiB. Copy it in parts with UploadPartCopy.")
        stored = encryption.of_new_object(call) | tags.of_copy(call.environ, found)
        announce_object(call, {header_name(key): stored[key] for key in stored}, _size_of(found), found)
        checksum = _CopyChecksum(call, found)
        response = _send_copy(call, source, found, checksum, condition, replaces=replaces)
        if response.status != HTTPStatus.PRECONDITION_FAILED or condition is not None:
            break
        response.discard()  # The source was replaced after its HEAD.
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    return _response(call, source, found, response, checksum.result)


class _CopyChecksum:
    """The checksum of a copy. Its algorithm is the requested one, or else the source's, or else the default.

    inherited: The source's checksum, if it has that algorithm and covers all bytes. Otherwise the checksum is computed
        while the body is copied.
    """

    def __init__(self, call: S3Call, source_headers: Mapping[str, str]) -> None:
        """Raises S3Error."""
        stored = Checksum.of_object(source_headers)
        algorithm = checksums.requested_algorithm(call.environ) or (stored.algorithm if stored else checksums.DEFAULT)
        is_same = stored is not None and (stored.algorithm, stored.type) == (algorithm, FULL_OBJECT)
        self.inherited = stored if is_same else None
        self._algorithm = algorithm
        self._hasher = hasher(algorithm)
        self._computed: Checksum | None = None

    @property
    def result(self) -> Checksum | None:
        """It is None if a long copy was skipped because a newer object of that name exists."""
        return self.inherited or self._computed

    def observe(self, body: Iterable[bytes]) -> Iterator[bytes]:
        """Implements CopyObserver."""
        for piece in body:
            self._hasher.update(piece)
            yield piece

    def footers(self) -> Mapping[str, str]:
        """Implements UploadFooters."""
        self._computed = Checksum(self._algorithm, checksums.text(self._hasher.digest()))
        return {title(BODY_CHECKSUM): self._computed.stored}


def _send_copy(
    call: S3Call,
    source: CopySource,
    found: Mapping[str, str],
    checksum: _CopyChecksum,
    condition: WriteCondition | None,
    *,
    replaces: bool,
) -> SubResponse:
    """Copies the source, provided that it still has the ETag in found."""
    headers = stored_headers(call.environ) if replaces else {"CONTENT_TYPE": ""}
    headers |= new_object_headers(call) | encryption.of_new_object(call)
    headers |= uninherited_headers(call.environ) | object_lock.of_new_object(call)
    list_owner(call, headers)
    headers["HTTP_X_COPY_FROM"] = quoted(f"{source.bucket}/{source.key}")
    headers["HTTP_X_COPY_FROM_ACCOUNT"] = quoted(source.account)
    headers["HTTP_IF_MATCH"] = found["etag"]
    headers |= tags.of_copy(call.environ, found)
    if replaces:
        headers["HTTP_X_FRESH_METADATA"] = "true"
    facts = None
    if checksum.inherited is not None:
        headers[checksums.STORED_KEY] = checksum.inherited.stored
    else:
        facts = {COPY_OBSERVER: checksum.observe, UPLOAD_FOOTERS: checksum}
    response = call.forward("PUT", query=source.query, headers=headers, condition=condition, facts=facts)
    if response.is_success:
        claim_for_upload(call, headers)
    return response


def _response(
    call: S3Call, source: CopySource, found: Mapping[str, str], response: SubResponse, checksum: Checksum | None
) -> Response:
    inner = response.headers
    headers = {"content-type": "application/xml", **written_version(inner), **expiration_of_write(call, inner)}
    headers |= encryption.response_headers(call, inner)
    if VERSION_ID in found:
        headers["x-amz-copy-source-version-id"] = shown_in(found)
    content: list[tuple[str, Content]] = [
        ("LastModified", document_time(modified(inner).isoformat)),
        # The response has no ETag if a long copy was skipped because a newer object of that name exists.
        ("ETag", '"{}"'.format((inner.get("etag") or found["etag"]).strip('"'))),
    ]
    if checksum is not None:
        content += [(checksum.element, checksum.value), ("ChecksumType", checksum.type)]
    return Response(HTTPStatus.OK, headers, document("CopyObjectResult", content))


def _size_of(source: Mapping[str, str]) -> int:
    return int(source.get("content-length", "0"))


def _directive(call: S3Call) -> str:
    directive: str = call.environ.get("HTTP_X_AMZ_METADATA_DIRECTIVE", "COPY")
    if directive not in ("COPY", "REPLACE"):
        raise invalid_argument(
            "x-amz-metadata-directive", directive, "x-amz-metadata-directive must be COPY or REPLACE."
        )
    return directive
