"""Call: one request of an S3 client on its way: what it is about, who makes it, and the pipeline that carries it out.

An operation is a function that takes a Call and gives a Response, or raises S3Error. It asks the pipeline below in the
words of the Storage API, always as the user who signed, so that the same rights hold for both APIs:

    call.forward("GET")                      the client's own request, of its object or bucket, with its body
    call.ask("HEAD", key="other")            a question beside it
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Any, Protocol

from objstore.core.errors import BadRequest, BodyTooLarge
from objstore.core.grants import owner_of
from objstore.core.headers import environ_key
from objstore.core.info import ContainerInfo
from objstore.core.names import wsgi_of
from objstore.core.quota import EXCEEDED
from objstore.http import environ as keys
from objstore.http.environ import BucketNames, Environ, InfoService, WSGIApp
from objstore.http.response import Response
from objstore.http.status import HTTPStatus
from objstore.http.subrequest import SubResponse, call, child_environ
from objstore.s3 import checksums
from objstore.s3.actions import s3_request
from objstore.s3.authentication import Signed
from objstore.s3.documents import BODY_BYTES_MAX
from objstore.s3.errors import S3Error
from objstore.s3.metadata import METADATA_BYTES_MAX
from objstore.s3.payload import Payload
from objstore.s3.settings import S3Settings
from objstore.s3.target import Target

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
        "HTTP_X_TRANS_ID",
    }
)
"""A client's headers that mean the same to the Storage API. The others are translated, or mean nothing there."""
_GONE = (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)
_REASON_BYTES_MAX = 1024
_READ_BYTES = 1 << 18


class Guard(Protocol):
    """A condition of a write (conditions.py)."""

    def refusal(self) -> Response | None:
        """http.hooks.BeforeCommit."""


class Call:
    """signed: None for a client that does not say who it is. query: the parameters, as text. payload: the body, where
    something was said that has to be checked; None: environ["wsgi.input"] is all there is to it."""

    __slots__ = ("environ", "method", "target", "query", "signed", "settings", "payload", "_app", "_account")

    def __init__(
        self,
        app: WSGIApp,
        environ: Environ,
        target: Target,
        query: Mapping[str, str],
        signed: Signed | None,
        payload: Payload | None,
        settings: S3Settings,
        account: str | None = None,
    ) -> None:
        """account: that has the bucket, where the request says so; else it is looked up."""
        self.environ = environ
        self.method: str = environ["REQUEST_METHOD"]
        self.target = target
        self.query = query
        self.signed = signed
        self.payload = payload
        self.settings = settings
        self._app = app
        self._account = account
        environ[keys.S3_REQUEST] = s3_request(environ, target, query, signed)

    def header(self, name: str) -> str | None:
        """The value of a request's header, a WSGI string."""
        return self.environ.get(environ_key(name))

    # What it is about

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
        """The account of the Storage API in which the bucket is a container. Raises S3Error when there is no such
        bucket."""
        if self._account is None:
            self._account = self.account_of(self.bucket)
        return self._account

    def account_of(self, bucket: str) -> str:
        """The account that has a bucket: that of who asks comes first. Raises S3Error."""
        own = self.signed.key.account if self.signed is not None else None
        if own is not None and self.info(own, bucket).exists:
            return own
        names: BucketNames | None = self.environ.get(keys.BUCKET_NAMES)
        owner = names.owner(self.environ, bucket) if names is not None else None
        if owner is None or (owner == own) or not self.info(owner, bucket).exists:
            raise S3Error("NoSuchBucket", fields={"BucketName": bucket})
        return owner

    def info(self, account: str, bucket: str, *, fresh: bool = False) -> ContainerInfo:
        """What is known of a container. Raises S3Error when nobody could be asked."""
        infos: InfoService = self.environ[keys.INFO]
        found = infos.container(self.environ, account, bucket, fresh=fresh)
        if not found.exists and found.status not in _GONE:
            raise S3Error("ServiceUnavailable")
        return found

    @property
    def bucket_info(self) -> ContainerInfo:
        """What is known of this request's bucket. Raises S3Error when there is none."""
        return self.info(self.account, self.bucket)

    @property
    def owner(self) -> str:
        """As what ACLs and listings name the account that has the bucket."""
        return self.owner_of(self.account)

    def owner_of(self, account: str) -> str:
        if self.signed is not None and account == self.signed.key.account:
            return self.signed.key.owner
        return owner_of(account)

    # The body

    def body(self, most: int = BODY_BYTES_MAX) -> bytes:
        """All of it, once it is known to be what was signed. Raises S3Error."""
        data = whole_body(self.environ, self.payload or self.environ["wsgi.input"], most)
        if self.payload is not None:
            self.payload.finish()
        _compare(hashlib.md5(data, usedforsecurity=False).hexdigest(), checksums.md5_of_header(self.environ))
        return data

    # The pipeline below

    def forward(
        self,
        method: str,
        *,
        query: str = "",
        headers: Mapping[str, str] | None = None,
        has_body: bool = False,
        condition: Guard | None = None,
        facts: Mapping[str, Any] | None = None,
    ) -> SubResponse:
        """The client's own request, translated: with its conditions and its range, and in the access log as one line.

        headers: environ keys and values, over the client's. has_body: of a PUT; what is wrong with it is raised as
        S3Error, and nothing is stored. condition: of a write; its headers are not sent on. facts: what filters below
        are to know (http.environ)."""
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
        answer = call(self._app, child)
        if has_body and self.payload is not None and self.payload.problem is not None:
            answer.discard()
            raise self.payload.problem
        return answer

    def stored_etag(self, answer: SubResponse, md5: str | None) -> str:
        """The ETag, without quotes, of what a PUT has stored. answer: that of forward(). md5: what the client says of
        its body, in hex.

        Somebody else may have stored a newer object of that name before a long body was read: then it never was, and
        is read now, because the client has to hear the same as a moment earlier. Raises S3Error."""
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

    def ask(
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
        """A request beside the client's own, with its rights. bucket and account: those of the call if not given.
        headers: names in any case. is_authorized: with the system's rights, once the client's have been seen to. facts:
        as of forward."""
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
        return call(self._app, child)

    def ask_account(self, method: str, *, query: str = "") -> SubResponse:
        """A request of the signer's own account."""
        assert self.signed is not None
        path = wsgi_of(f"/v1/{self.signed.key.account}")
        return call(self._app, child_environ(self.environ, method, path, source=SOURCE, query=query))

    def json(self, answer: SubResponse, most: int) -> Any:
        """The body of an answer in JSON. Raises S3Error."""
        try:
            return json.loads(answer.read(most))
        except (ValueError, BodyTooLarge):
            raise S3Error("InternalError") from None

    @staticmethod
    def path(account: str, bucket: str, key: str | None) -> str:
        return f"/v1/{account}/{bucket}" if key is None else f"/v1/{account}/{bucket}/{key}"

    # Its answers

    def failure(self, answer: SubResponse) -> S3Error:
        """What an answer of the pipeline that is no success means to an S3 client. Of its text only what it says of a
        bad request or an exceeded quota is kept."""
        headers = answer.headers
        if keys.DELETE_MARKER in headers:
            answer.discard()
            return self._deleted(headers.get(VERSION_ID, ""))
        error = failure(answer.status, self)
        is_text = headers.get("content-type", "").startswith("text/plain")
        is_too_large = answer.status == HTTPStatus.REQUEST_ENTITY_TOO_LARGE
        if not (is_too_large or (answer.status == HTTPStatus.BAD_REQUEST and is_text)):
            answer.discard()
            return error
        try:
            said = answer.read(_REASON_BYTES_MAX).decode("utf-8", "replace")
        except BodyTooLarge:
            said = ""
        if is_too_large:
            said = said.replace("container's", "bucket's") if said.startswith(EXCEEDED) else ""
        return S3Error(error.code, said, error.fields)

    def _deleted(self, version_id: str) -> S3Error:
        """What was asked for is a delete marker, or hidden by one."""
        headers = {"x-amz-delete-marker": "true", "x-amz-version-id": version_id}
        if "versionId" not in self.query:
            return S3Error("NoSuchKey", fields={"Key": self.target.key or ""}, headers=headers)
        fields = {"Method": self.method, "ResourceType": "DeleteMarker"}
        return S3Error("MethodNotAllowed", "This version is a delete marker.", fields, headers | {"allow": "DELETE"})


@lru_cache(maxsize=4096)
def _is_not_forwarded(key: str) -> bool:
    return key == keys.PATH or (key.startswith("HTTP_") and key not in _FORWARDED)


def _compare(found: str, said: str | None) -> None:
    """MD5s in hex. Raises S3Error."""
    if said not in (None, found):
        raise S3Error("BadDigest", "The MD5 digest of the received body does not match Content-MD5.")


def whole_body(environ: Environ, source: Any, most: int) -> bytes:
    """source: wsgi.input, or what reads from it. Raises S3Error for more than `most` bytes."""
    length = environ.get("CONTENT_LENGTH") or ""
    size = int(length[:18]) if length.isdigit() else None
    if size is None or size <= most:
        data: bytes = source.read(most + 1 if size is None else size)
        if len(data) <= most:
            return data
    raise S3Error("MaxMessageLengthExceeded", f"The request body exceeds the limit of {most} bytes.")


def written_version(headers: Mapping[str, str]) -> dict[str, str]:
    """The x-amz-version-id header for the response to a write. It is left out unless versioning is enabled."""
    version = headers.get(VERSION_ID, "null")
    return {} if version == "null" else {"x-amz-version-id": version}


def query_of_version(version: str | None) -> str:
    """The query of the Storage API for a version, by the id that the client gives; None: for what is current. Raises
    S3Error."""
    if version is None:
        return ""
    if not version:
        raise S3Error("InvalidArgument", "versionId must not be empty.", {"ArgumentName": "versionId"})
    if not _is_version_id(version):
        fields = {"ArgumentName": "versionId", "ArgumentValue": version}
        raise S3Error("InvalidArgument", "The version id is not valid.", fields)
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
    HTTPStatus.INSUFFICIENT_STORAGE: "ServiceUnavailable",
}


def failure(status: int, about: Call) -> S3Error:
    """The error that a status of the Storage API means."""
    if status == HTTPStatus.CONFLICT and ("HTTP_IF_MATCH" in about.environ or "HTTP_IF_NONE_MATCH" in about.environ):
        return S3Error("ConditionalRequestConflict")
    if status in _GONE and about.target.bucket is not None:
        if about.target.key is None:
            return S3Error("NoSuchBucket", fields={"BucketName": about.bucket})
        if "versionId" in about.query:
            return S3Error("NoSuchVersion", fields={"Key": about.key, "VersionId": about.query["versionId"]})
        return S3Error("NoSuchKey", fields={"Key": about.key})
    return S3Error(_FAILURES.get(status, "InternalError"))
