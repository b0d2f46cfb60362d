"""The destination of a dry run, which checks each write and sends none.

A write is executed in this process by the operation of objstore/proxy/s3/ that a proxy would run, on top of a bucket
whose settings are in memory. The dry run therefore meets the same refusals, in the same words. Reads go to the cluster,
unless they concern something that has only been rehearsed.
"""

import io
from collections.abc import Iterable, Mapping
from functools import cache
from typing import Any

from objstore.client.account import Account
from objstore.client.login import ApiResponse
from objstore.client.s3 import S3Client, S3Refused, refusal_of
from objstore.core.encryption import (
    BUCKET_KEY,
    CHECK_ENCRYPTION,
    ENCRYPTION_KEY,
    ENCRYPTS_ALL,
    SSE_S3,
    BucketEncryption,
    ObjectEncryption,
)
from objstore.core.http.headers import environ_key, header_name
from objstore.core.info import ContainerInfo
from objstore.core.names import wsgi_of
from objstore.core.uploads import UPLOAD_ID
from objstore.http.s3_documents import document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, StartResponse
from objstore.http.wsgi.response import Response
from objstore.migrate.importing.model import REHEARSED
from objstore.migrate.importing.s3.restrictions import BLOCK, OWNERSHIP
from objstore.proxy.authz.access_keys import AccessKey
from objstore.proxy.authz.s3_acl import owner_of
from objstore.proxy.s3.auth.authentication import VerifiedSignature
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.minio_behaviour import MinioBehaviour
from objstore.proxy.s3.protocol.errors import S3Error, not_implemented
from objstore.proxy.s3.protocol.target import SUBRESOURCES, target_of
from objstore.proxy.s3.routes import checked_operation
from objstore.proxy.s3.settings import S3Settings
from objstore.proxy.s3.standard_messages import message_elements

_SYSMETA = "x-container-sysmeta-"
_VERSIONING = "x-versions-enabled"
_RESTRICTING = {BLOCK: "NoSuchPublicAccessBlockConfiguration", OWNERSHIP: "OwnershipControlsNotFoundError"}
"""The settings that make a bucket refuse other writes, with the error codes of their absence."""


class RehearsedS3(S3Client):
    """One bucket of the cluster, as it would be after the writes so far. It has no credentials, so it cannot write."""

    def __init__(self, real: S3Client, bucket: str) -> None:
        super().__init__(real.account, [])
        self._real, self._bucket = real, bucket
        self._stored: _MemoryBucket | None = None
        self._is_real = False
        self._written: set[str] = set()

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
    ) -> ApiResponse:
        query, stored = query or {}, self._stored or self._load()
        setting = next((name for name in query if name in SUBRESOURCES), "")
        try:
            if "/" in path:
                return self._object(method, path, query, body, headers or {})
            if method == "GET" and self._is_real and setting not in self._written:
                return self._real.request(method, path, query, headers=headers)
            if method == "GET" and setting in ("", "versions"):
                return ApiResponse(200, {}, document("ListVersionsResult" if setting else "ListBucketResult", ""))
            if not setting and self._is_name_taken():
                raise S3Error("BucketAlreadyExists")
            response = stored.execute(method, path, query, body, headers or {})
        except S3Error as error:
            _, message = message_elements(error, MinioBehaviour())[-1]  # As S3Client reads the real response.
            raise refusal_of(path, error.status, error.code, message) from None
        self._written |= {setting} if method != "GET" else set()
        return response

    def _object(
        self, method: str, path: str, query: Mapping[str, str], body: bytes, headers: Mapping[str, str]
    ) -> ApiResponse:
        assert self._stored is not None
        if method == "GET":
            try:
                if self._is_real and query.get("versionId") != REHEARSED:
                    return self._real.request(method, path, query)
            except S3Refused as error:
                if error.code != "NoSuchKey":
                    raise
            raise not_implemented("the attributes of a rehearsed copy")  # The caller takes them as not set.
        if query.keys().isdisjoint(("uploads", "tagging", "acl")):
            return ApiResponse(HTTPStatus.OK, {})
        return self._stored.execute(method, path, {k: v for k, v in query.items() if k != "versionId"}, body, headers)

    def _load(self) -> _MemoryBucket:
        """Creates the bucket in memory, with the restrictions that it has in the cluster."""
        self._is_real = self.account.head(f"/{self._bucket}") is not None
        stored = _MemoryBucket(self.account, exists=self._is_real)
        for name, absent in _RESTRICTING.items():
            if self._is_real and (body := self._real.read(self._bucket, name, absent=absent)):
                stored.execute("PUT", self._bucket, {name: ""}, body, {})
        self._stored = stored
        return stored

    def _is_name_taken(self) -> bool:
        try:
            self._real.request("GET", self._bucket, {"location": ""})
        except S3Refused as error:
            return error.code == "AccessDenied"
        return True


class _MemoryBucket:
    """What an S3 operation sees behind it: the pipeline, and the service that describes containers."""

    def __init__(self, account: Account, *, exists: bool) -> None:
        self._exists = exists
        self._headers: dict[str, str] = {}
        self._account = account
        owner, info = owner_of(account.name), account.info.get("s3api", {})
        self._signature = VerifiedSignature(AccessKey("", "", account.name, owner, owner, lambda _: None), "")
        pairs = {"aws_bucket_defaults": "yes"} if info.get("aws_bucket_defaults") else {}
        self._settings = S3Settings.from_pairs(pairs | ({} if info.get("websites", True) else {"website_domain": ""}))[
            0
        ]
        self._encryption_check = cache(self._ask_about)

    def execute(
        self, method: str, path: str, query: Mapping[str, str], body: bytes, headers: Mapping[str, str]
    ) -> ApiResponse:
        """Runs an operation. Raises S3Error or ClientError."""
        environ: dict[str, Any] = {environ_key(name): wsgi_of(value) for name, value in headers.items()}
        environ |= {"REQUEST_METHOD": method, "PATH_INFO": wsgi_of(f"/{path}"), "QUERY_STRING": "", keys.INFO: self}
        environ |= {"CONTENT_LENGTH": str(len(body)), "wsgi.input": io.BytesIO(body)}
        target = target_of(environ["PATH_INFO"], None)
        operation = checked_operation(environ, target, query)
        response = operation(S3Call(self._respond, environ, target, query, self._signature, None, self._settings))
        assert isinstance(response.body, bytes)
        return ApiResponse(response.status, response.headers, response.body)

    def container(self, environ: Environ, account: str, container: str, *, fresh: bool = False) -> ContainerInfo:
        """See InfoService."""
        sysmeta = {name.removeprefix(_SYSMETA): value for name, value in self._headers.items() if _SYSMETA in name}
        return ContainerInfo(HTTPStatus.OK if self._exists else HTTPStatus.NOT_FOUND, sysmeta=sysmeta)

    def storage_classes(self) -> Iterable[str]:
        """Returns the operator's classes, like InfoService. The operations use only their names."""
        names: list[str] = self._account.info.get("swift", {}).get("storage_classes", [])
        return names

    def _respond(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        default = BucketEncryption.load(environ.get(BUCKET_KEY))
        encryption = default.default if default is not None else ObjectEncryption.load(environ.get(ENCRYPTION_KEY))
        if encryption is not None:
            code, _, reason = self._encryption_check(f"{encryption.mode} {encryption.key}").partition(" ")
            if reason:
                raise S3Error(code, reason)
        if environ["PATH_INFO"].count("/") > 3:
            return Response(HTTPStatus.OK, {UPLOAD_ID: REHEARSED})(environ, start_response)
        if environ["REQUEST_METHOD"] != "HEAD":
            sent = {header_name(key): value for key, value in environ.items() if key.startswith("HTTP_X_")}
            kept = {name: value for name, value in sent.items() if name.startswith((_SYSMETA, _VERSIONING))}
            self._headers, self._exists = {k: v for k, v in (self._headers | kept).items() if v}, True
        shown = {ENCRYPTS_ALL: "true"} if self._encryption_check(SSE_S3) == "all" else {}
        return Response(HTTPStatus.NO_CONTENT, self._headers | shown)(environ, start_response)

    def _ask_about(self, encryption: str) -> str:
        """Returns the result of CHECK_ENCRYPTION, or '' if the cluster does not give one."""
        headers, also = {CHECK_ENCRYPTION: encryption}, (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND)
        return self._account.session.request("HEAD", headers=headers, also=also).headers.get(CHECK_ENCRYPTION, "")
