"""The context of one S3 request: its target, its signer, and the pipeline that executes it.

An operation is a function that takes an S3Call and returns a Response or raises S3Error. It sends Swift API requests to
the rest of the pipeline as the user who signed, so the same permissions apply to both APIs:

    call.forward("GET")                     the client's own request on its object or bucket, optionally with its body
    call.subrequest("HEAD", key="other")    an additional subrequest
"""

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Protocol
from urllib.parse import quote

from objstore.core.encryption import EncryptionRefused
from objstore.core.errors import BadRequest, BodyTooLarge, Damaged, DomainError, RetryNeeded
from objstore.core.http.headers import environ_key
from objstore.core.http.ranges import unsatisfied
from objstore.core.imported_ids import HAS_IMPORTED_IDS, MISSING_VERSION, is_foreign, shown_in
from objstore.core.info import ContainerInfo
from objstore.core.memo import by_name
from objstore.core.names import quoted, wsgi_of
from objstore.core.object_lock import LockRefused
from objstore.core.quota import CONTAINER_QUOTA, QuotaExceeded, quota_message
from objstore.core.snapshots import READS_SNAPSHOT, SnapshotRefused
from objstore.core.stubs import ClassUnsupported
from objstore.core.timestamp import http_date
from objstore.core.undo import AT, S3_AT
from objstore.core.uploads import NoSuchUpload, PartReplaced
from objstore.core.version_names import is_plain_time
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import BucketNames, Environ, InfoService, WSGIApp
from objstore.http.wsgi.events import EventQueueError
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse, call_with_errors, child_environ
from objstore.proxy.authz.reasons import PolicyRefusal
from objstore.proxy.authz.removal import RemovalRefused
from objstore.proxy.authz.s3_acl import owner_of
from objstore.proxy.s3.actions import s3_request
from objstore.proxy.s3.auth.authentication import VerifiedSignature
from objstore.proxy.s3.auth.payload import Payload
from objstore.proxy.s3.protocol import checksums
from objstore.proxy.s3.protocol.documents import BODY_BYTES_MAX
from objstore.proxy.s3.protocol.errors import S3Error, invalid_argument
from objstore.proxy.s3.protocol.metadata import METADATA_BYTES_MAX
from objstore.proxy.s3.protocol.target import S3Target
from objstore.proxy.s3.settings import S3Settings
from objstore.proxy.s3.standard_messages import PolicyDenied
from objstore.runtime.concurrency import cohorts

SOURCE = "S3"
VERSION_ID = "x-object-version-id"
_is_version_id = re.compile(r"null|[0-9]{10}\.[0-9]{5}").fullmatch
_FORWARDED = frozenset(
    {
        "HTTP_EXPECT",
        "HTTP_HOST",
        "HTTP_IF_MATCH",
        "HTTP_IF_MODIFIED_SINCE",
        "HTTP_IF_NONE_MATCH",
        "HTTP_IF_RANGE",
        "HTTP_IF_UNMODIFIED_SINCE",
        "HTTP_RANGE",
        "HTTP_REFERER",
        "HTTP_TRANSFER_ENCODING",
        "HTTP_USER_AGENT",
        "HTTP_X_AMZ_OBJSTORE_MODIFIED",
        "HTTP_X_AMZ_OBJSTORE_SOURCE_VERSION_ID",
        "HTTP_X_TRANS_ID",
    }
)
"""The client headers that mean the same in the Swift API. All others are translated or dropped."""
_AT_KEY = environ_key(S3_AT)
_GONE = (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)
_UNREADABLE_CONTENT = (
    "The object's content is in parts, segments or a symlink's target that are missing, have changed or are not "
    "readable with your permissions."
)
_REASON_BYTES_MAX = 1024
_READ_BYTES = 1 << 18


class WriteGuard(Protocol):
    """A precondition of a write (conditions.py)."""

    def refusal(self) -> Response | None:
        """Returns a response that refuses the write, or None. Implements BeforeCommit."""


class S3Call:
    """One S3 request, with the methods that an operation needs to execute it.

    signed: The verified signature, or None for an anonymous client.
    query: The query parameters, as text.
    payload: The reader that verifies the body. If it is None, environ["wsgi.input"] can be read directly.
    """

    __slots__ = ("environ", "method", "target", "query", "signed", "settings", "payload", "_app", "_account", "_info")

    def __init__(
        self,
        app: WSGIApp,
        environ: Environ,
        target: S3Target,
        query: Mapping[str, str],
        signed: VerifiedSignature | None,
        payload: Payload | None,
        settings: S3Settings,
        account: str | None = None,
    ) -> None:
        """If account is given, it is the bucket's account. Otherwise the account is looked up when it is needed."""
        self.environ = environ
        self.method: str = environ["REQUEST_METHOD"]
        self.target = target
        self.query = query
        self.signed = signed
        self.payload = payload
        self.settings = settings
        self._app = app
        self._account = account
        self._info: ContainerInfo | None = None
        environ[keys.S3_REQUEST] = s3_request(environ, target, query, signed)

    def repeated(self, environ: Environ, target: S3Target, signed: VerifiedSignature | None, account: str) -> S3Call:
        """Returns a call with the same query and no body, for a long response that checks its client again."""
        return S3Call(self._app, environ, target, self.query, signed, None, self.settings, account)

    def nested(self, environ: Environ, target: S3Target, query: Mapping[str, str]) -> S3Call:
        """Returns the call for another operation of the same client in the same bucket. It has no payload yet."""
        return S3Call(self._app, environ, target, query, self.signed, None, self.settings, self.account)

    def header(self, name: str) -> str | None:
        """Returns the value of a request header as a WSGI string."""
        return self.environ.get(environ_key(name))

    @property
    def past_query(self) -> str:
        """The parameter of the Swift API for the earlier time at which the client reads, or ''."""
        at = self.environ.get(_AT_KEY) or self.query.get(S3_AT)
        return f"&{AT}={quoted(at)}" if at else ""

    def version_query(self, version: str | None) -> str:
        """Works like query_of_version(), but leaves an id that may be an imported one to the object layer.

        In any other bucket, an id of MinIO selects a missing version, with the usual authorization.
        """
        if version is not None and self.may_be_imported(version):
            return f"version-id={quote(version, safe='')}"
        is_unknown = version is not None and self.settings.minio.is_unknown_version(version)
        return query_of_version(MISSING_VERSION if is_unknown else version)

    def may_be_imported(self, version: str) -> bool:
        return _is_version_id(version) is None and is_foreign(version) and HAS_IMPORTED_IDS in self.known_sysmeta

    @property
    def has_short_pages(self) -> bool:
        """Whether a page of its listing can end early, even inside a common prefix that it has not shown."""
        return bool(self.past_query) or READS_SNAPSHOT in self.environ

    # The target of the request

    @property
    def bucket(self) -> str:
        assert self.target.bucket is not None, "an operation of the service has no bucket"
        return self.target.bucket

    @property
    def key(self) -> str:
        assert self.target.key is not None, "an operation of a bucket has no key"
        return self.target.key

    @property
    def account(self) -> str:
        """The Swift account that holds the bucket. Raises S3Error if the bucket does not exist."""
        if self._account is None:
            self._account, self._info = self._locate(self.bucket)
        return self._account

    def account_of(self, bucket: str) -> str:
        """Returns the account that holds a bucket. The signer's own account takes precedence. Raises S3Error."""
        return self._locate(bucket)[0]

    def _locate(self, bucket: str) -> tuple[str, ContainerInfo]:
        own = self.signed.key.account if self.signed is not None else None
        if own is not None and (info := self.info(own, bucket)).exists:
            return own, info
        names: BucketNames | None = self.environ.get(keys.BUCKET_NAMES)
        owner = names.owner(self.environ, bucket) if names is not None else None
        if owner is None or (owner == own) or not (info := self.info(owner, bucket)).exists:
            raise S3Error("NoSuchBucket", fields={"BucketName": bucket})
        return owner, info

    def info(self, account: str, bucket: str, *, fresh: bool = False) -> ContainerInfo:
        """Returns information about a container. Raises S3Error if its servers are unavailable."""
        infos: InfoService = self.environ[keys.INFO]
        found = infos.container(self.environ, account, bucket, fresh=fresh)
        if not found.exists and found.status not in _GONE:
            raise S3Error("ServiceUnavailable")
        return found

    @property
    def bucket_info(self) -> ContainerInfo:
        """Information about this request's bucket. Raises S3Error if the bucket does not exist."""
        return self.info(self.account, self.bucket)

    @property
    def known_sysmeta(self) -> Mapping[str, str]:
        """The bucket's system metadata as it was when the bucket was looked up. It is empty if that is unknown."""
        if self._info is None:
            infos: InfoService = self.environ[keys.INFO]
            self._info = infos.container(self.environ, self.account, self.bucket)
        return self._info.sysmeta

    @property
    def owner(self) -> str:
        """The name of the bucket's account in ACLs and listings."""
        return self.owner_of(self.account)

    def owner_of(self, account: str) -> str:
        if self.signed is not None and account == self.signed.key.account:
            return self.signed.key.owner
        return owner_of(account)

    # The body

    def body(self, most: int = BODY_BYTES_MAX) -> bytes:
        """Reads and returns the whole body, verified against its signature and checksums. Raises S3Error."""
        data = read_whole_body(self.environ, self.payload or self.environ["wsgi.input"], most)
        if self.payload is not None:
            self.payload.finish()
        _compare(hashlib.md5(data, usedforsecurity=False).hexdigest(), checksums.md5_of_header(self.environ))
        return data

    # Subrequests

    def forward(
        self,
        method: str,
        *,
        query: str = "",
        headers: Mapping[str, str] | None = None,
        has_body: bool = False,
        condition: WriteGuard | None = None,
        facts: Mapping[str, Any] | None = None,
    ) -> SubResponse:
        """Sends the client's own request, translated, with its conditions and range. The access log shows one line.

        headers: Environ keys and values that override the client's.
        has_body: Whether to pass on the body of a PUT. An invalid body raises S3Error, and nothing is stored.
        condition: The precondition of a write. It replaces the If-Match and If-None-Match headers.
        facts: Further environ entries for the filters below (http/wsgi/environ.py).
        """
        self.environ.setdefault(keys.FINISH, [])
        child = self.environ.copy()
        for key in filter(_is_not_forwarded, self.environ):
            del child[key]
        child["REQUEST_METHOD"] = method
        child["PATH_INFO"] = wsgi_of(self.path(self.account, self.bucket, self.target.key))
        child["QUERY_STRING"] = query
        child[keys.META_VALUE_LENGTH] = METADATA_BYTES_MAX
        if condition is not None:
            child.pop("HTTP_IF_MATCH", None)
            child.pop("HTTP_IF_NONE_MATCH", None)
            child[keys.CONDITION] = condition.refusal
        if headers:
            child.update(headers)
        if has_body:
            if self.payload is not None:
                self.payload.guard(child)
        else:
            child["CONTENT_LENGTH"] = "0"
            child.pop("HTTP_TRANSFER_ENCODING", None)
        if facts:
            child.update(facts)
        cohorts.next_stage()
        response = call_with_errors(self._app, child)
        if has_body and self.payload is not None and self.payload.problem is not None:
            response.discard()
            raise self.payload.problem
        return response

    def stored_etag(self, answer: SubResponse, md5: str | None) -> str:
        """Returns the unquoted ETag of the body of a PUT. Raises S3Error.

        If a newer object of the same name was stored before a long body was read, the proxy never read that body. It is
        then read here, so that the client gets the response that it would have got a moment earlier.

        answer: The response from forward().
        md5: The digest from the client's Content-MD5, in hex.
        """
        etag = answer.headers.get("etag", "").strip('"')
        if etag:
            return etag
        found = hashlib.md5(usedforsecurity=False)
        source = self.payload or self.environ["wsgi.input"]
        buffer = memoryview(bytearray(_READ_BYTES))
        try:
            while count := source.readinto(buffer):
                found.update(buffer[:count])
        except BadRequest:
            if self.payload is None or self.payload.problem is None:
                raise
            raise self.payload.problem from None
        if self.payload is not None:
            self.payload.finish()
        _compare(found.hexdigest(), md5)
        return found.hexdigest()

    def subrequest(
        self,
        method: str,
        *,
        bucket: str | None = None,
        key: str | None = None,
        account: str | None = None,
        query: str = "",
        headers: Mapping[str, str] | None = None,
        body: bytes | None = None,
        is_authorized: bool = False,
        facts: Mapping[str, Any] | None = None,
    ) -> SubResponse:
        """Sends an additional subrequest with the client's permissions.

        bucket, account: These default to those of the call.
        headers: The names may be in any case.
        is_authorized: Use the system's permissions. The caller must have authorized the client.
        facts: As in forward().
        """
        bucket = bucket if bucket is not None else self.bucket
        path = self.path(account if account is not None else self.account, bucket, key)
        child = child_environ(
            self.environ,
            method,
            wsgi_of(path),
            source=SOURCE,
            query=query,
            headers=headers,
            body=body if body is not None or method in ("GET", "HEAD") else b"",
            authorized=is_authorized,
        )
        child[keys.META_VALUE_LENGTH] = METADATA_BYTES_MAX
        if is_authorized:
            child[keys.OWNER] = True
        if facts:
            child.update(facts)
        return call_with_errors(self._app, child)

    def request_account(self, method: str, *, query: str = "", is_authorized: bool = False) -> SubResponse:
        """Sends a subrequest to the signer's own account. is_authorized: As in subrequest()."""
        assert self.signed is not None
        path = wsgi_of(f"/v1/{self.signed.key.account}")
        child = child_environ(self.environ, method, path, source=SOURCE, query=query, authorized=is_authorized)
        return call_with_errors(self._app, child)

    def json(self, answer: SubResponse, most: int) -> Any:
        """Reads and parses the JSON body of a response. Raises S3Error."""
        try:
            return json.loads(answer.read(most))
        except ValueError, BodyTooLarge:
            raise S3Error("InternalError") from None

    @staticmethod
    def path(account: str, bucket: str, key: str | None) -> str:
        return f"/v1/{account}/{bucket}" if key is None else f"/v1/{account}/{bucket}/{key}"

    # Responses to subrequests

    def failure(self, answer: SubResponse) -> S3Error:
        """Translates an unsuccessful response of the pipeline into an S3 error.

        The error has its code's default message, unless the response has a cause that the client can act on.
        """
        answer.discard()
        headers = answer.headers
        if keys.DELETE_MARKER in headers:
            return self._deleted(headers.get(VERSION_ID, ""), shown_in(headers))
        if isinstance(answer.error, EncryptionRefused):
            return S3Error(answer.error.problem.value, answer.error.reason)
        if isinstance(answer.error, NoSuchUpload):
            return S3Error("NoSuchUpload", fields={"UploadId": str(answer.error)})
        if isinstance(answer.error, PartReplaced):
            why = f"Part {answer.error} cannot be used: a request is replacing it, or has tried to. Upload it again."
            return S3Error("InvalidPart", why, {"PartNumber": str(answer.error)})
        if isinstance(answer.error, ClassUnsupported):
            return S3Error("NotImplemented", str(answer.error))
        if isinstance(answer.error, LockRefused | SnapshotRefused):
            return S3Error(answer.error.code, str(answer.error))
        if answer.status == HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE and "content-range" in headers:
            return invalid_range(int(headers["content-range"].rpartition("/")[2]))
        if answer.status == HTTPStatus.UNPROCESSABLE_ENTITY and "HTTP_CONTENT_MD5" in self.environ:
            return S3Error("BadDigest", fields={"ExpectedDigest": self.environ["HTTP_CONTENT_MD5"]})
        error = failure(answer.status, self)
        if isinstance(answer.error, BodyTooLarge):
            error.fields["MaxSizeAllowed"] = str(answer.error.limit_bytes)
        kind = PolicyDenied if isinstance(answer.error, PolicyRefusal) else S3Error
        return kind(error.code, _message_of(answer.error) or error.message, error.fields)

    def _deleted(self, version_id: str, shown_id: str) -> S3Error:
        """Returns the error for a request whose target is a delete marker or is hidden by one."""
        headers = {"x-amz-delete-marker": "true", "x-amz-version-id": shown_id}
        if "versionId" not in self.query:
            return S3Error("NoSuchKey", fields={"Key": self.target.key or ""}, headers=headers)
        fields = {"Method": self.method, "ResourceType": "DeleteMarker"}
        headers["allow"] = "DELETE"
        if is_plain_time(version_id):
            headers["last-modified"] = http_date(int(version_id.partition(".")[0]))
        return S3Error("MethodNotAllowed", "This version is a delete marker.", fields, headers)


@by_name
def _is_not_forwarded(key: str) -> bool:
    return key == keys.PATH or (key.startswith("HTTP_") and key not in _FORWARDED)


def _message_of(cause: DomainError | None) -> str:
    """Returns the message that S3 clients get for the cause of an error response, or "" for the default."""
    if isinstance(cause, QuotaExceeded):
        return quota_message(
            replace(each, name="bucket's quota") if each.name == CONTAINER_QUOTA else each for each in cause.breaches
        )
    if isinstance(cause, RemovalRefused | EventQueueError | PolicyRefusal | RetryNeeded | Damaged):
        return str(cause)
    if isinstance(cause, BadRequest):
        reason = cause.reason.encode("utf-8", "replace")  # It may quote a value that is long or is not UTF-8.
        return reason.decode() if len(reason) <= _REASON_BYTES_MAX else ""
    return ""


def _compare(found: str, stated: str | None) -> None:
    """Raises S3Error if the client stated an MD5 digest and it differs from the computed one. Both are in hex."""
    if stated not in (None, found):
        digests = {"ExpectedDigest": str(stated), "CalculatedDigest": found}
        fields = {name: checksums.text(bytes.fromhex(digest)) for name, digest in digests.items()}
        raise S3Error("BadDigest", "The MD5 digest of the received body does not match Content-MD5.", fields)


def invalid_range(size: int) -> S3Error:
    """Returns the error for a range outside an object of this size. AWS's C runtime detects empty objects by it."""
    return S3Error("InvalidRange", "", {"ActualObjectSize": str(size)}, {"content-range": unsatisfied(size)})


def read_whole_body(environ: Environ, source: Any, most: int) -> bytes:
    """Reads a whole body from wsgi.input or a reader on top of it. Raises S3Error if it exceeds `most` bytes."""
    length = environ.get("CONTENT_LENGTH") or ""
    size = int(length[:18]) if length.isdigit() else None
    if size is None or size <= most:
        data: bytes = source.read(most + 1 if size is None else size)
        if len(data) <= most:
            return data
    why = f"The request body exceeds the limit of {most} bytes."
    raise S3Error("MaxMessageLengthExceeded", why, {"MaxMessageLengthBytes": str(most)})


def written_version(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns the x-amz-version-id header for the response to a write. It is left out unless versioning is enabled."""
    version = headers.get(VERSION_ID, "null")
    return {} if version == "null" else {"x-amz-version-id": version}


def query_of_version(version: str | None) -> str:
    """Returns the Swift API query for a client's version id. None selects the current version. Raises S3Error."""
    if version is None:
        return ""
    if not version:
        raise invalid_argument("versionId", version, "versionId must not be empty.")
    if not _is_version_id(version):
        raise invalid_argument("versionId", version, "The version id is not valid.")
    return f"version-id={version}"


_FAILURES = {
    HTTPStatus.BAD_REQUEST: "InvalidRequest",
    HTTPStatus.UNAUTHORIZED: "AccessDenied",
    HTTPStatus.FORBIDDEN: "AccessDenied",
    HTTPStatus.METHOD_NOT_ALLOWED: "MethodNotAllowed",
    HTTPStatus.REQUEST_TIMEOUT: "RequestTimeout",
    HTTPStatus.CONFLICT: "OperationAborted",
    HTTPStatus.LENGTH_REQUIRED: "MissingContentLength",
    HTTPStatus.PRECONDITION_FAILED: "PreconditionFailed",
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE: "EntityTooLarge",
    HTTPStatus.REQUEST_URI_TOO_LONG: "InvalidRequest",
    HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE: "InvalidRequest",
    HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE: "InvalidRange",
    HTTPStatus.UNPROCESSABLE_ENTITY: "BadDigest",
    498: "SlowDown",
    499: "RequestTimeout",
    HTTPStatus.NOT_IMPLEMENTED: "NotImplemented",
    HTTPStatus.SERVICE_UNAVAILABLE: "ServiceUnavailable",
    HTTPStatus.INSUFFICIENT_STORAGE: "InsufficientStorage",
}


def failure(status: int, about: S3Call) -> S3Error:
    """Returns the S3 error that corresponds to a status of the Swift API."""
    if status == HTTPStatus.CONFLICT and about.method in ("GET", "HEAD") and about.target.key is not None:
        return S3Error("OperationAborted", _UNREADABLE_CONTENT)
    if status == HTTPStatus.CONFLICT and ("HTTP_IF_MATCH" in about.environ or "HTTP_IF_NONE_MATCH" in about.environ):
        return S3Error("ConditionalRequestConflict")
    if status in _GONE and about.target.bucket is not None:
        if about.target.key is None:
            return S3Error("NoSuchBucket", fields={"BucketName": about.bucket})
        if "versionId" in about.query:
            return S3Error("NoSuchVersion", fields={"Key": about.key, "VersionId": about.query["versionId"]})
        return S3Error("NoSuchKey", fields={"Key": about.key})
    return S3Error(_FAILURES.get(status, "InternalError"))
