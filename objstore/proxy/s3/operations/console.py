"""Operations for which S3 has no request. The console reaches them through proxy/s3/swift_subresources.py.

PUT ?s3=publicLevel               The body is no, read or list, as for `objstore bucket set --public`.
GET ?s3=objectEncryption&key=K    The object's encryption, which HeadObject hides without a customer's key.
GET ?s3=objectStorageClass&key=K  The object's storage class, which the Swift API does not show.
DELETE ?s3=objectVersion&key=K    DeleteObject for the version in versionId. It can bypass governance retention.
PUT ?s3=objectExpiry&key=K        The body is the seconds until the object expires, @ and a Unix time, or 0 for never.
PUT ?s3=bucket                    CreateBucket, unless the bucket exists. X-Storage-Policy selects its policy.
PUT ?s3=removalCheck              Reports whether a recursive deletion would be refused (removal_check.py).
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from xml.etree.ElementTree import Element

from objstore.core.activity.record import S3
from objstore.core.encryption import DEFAULT_KMS_KEY, ENCRYPTION, SSE_KMS, ObjectEncryption
from objstore.core.names import text_of, wsgi_of
from objstore.http.s3_documents import Content, document
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import WSGIApp
from objstore.http.wsgi.request_notes import notes_of
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse, child_environ
from objstore.http.wsgi.subrequest import call as send
from objstore.proxy.s3.access import acls, policies
from objstore.proxy.s3.access.public_level import NO_POLICY, READ_ACL, SETTABLE_LEVELS, set_level
from objstore.proxy.s3.call import SOURCE, S3Call
from objstore.proxy.s3.object_changes import change_object, head_object
from objstore.proxy.s3.operations import buckets, deletions
from objstore.proxy.s3.operations.removal_check import check_removal
from objstore.proxy.s3.protocol import storage_classes
from objstore.proxy.s3.protocol.documents import parsed
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import check_new_bucket
from objstore.proxy.s3.setting_conditions import conditional

_WORD_BYTES_MAX = 64
_OF_ACCESS = {**policies.OPERATIONS, **acls.OPERATIONS}


def object_encryption(call: S3Call, app: WSGIApp) -> Response:
    """Reports an object's encryption to a caller who may read the object. Raises S3Error."""
    found = ObjectEncryption.load(head_object(call).get(ENCRYPTION))
    content: list[tuple[str, Content]] = [] if found is None else [("SSEAlgorithm", found.mode)]
    if found is not None and found.mode == SSE_KMS:
        content.append(("KMSMasterKeyID", found.key or DEFAULT_KMS_KEY))
    return _xml("ObjectEncryption", content)


def object_storage_class(call: S3Call, app: WSGIApp) -> Response:
    """Reports an object's storage class to a caller who may read the object. Raises S3Error."""
    return _xml("ObjectStorageClass", [("StorageClass", storage_classes.of_object(head_object(call)))])


def delete_version(call: S3Call, app: WSGIApp) -> Response:
    """Runs DeleteObject for one version. Raises S3Error."""
    _record_as(call, "DeleteObject")
    if "versionId" not in call.query:
        raise S3Error("InvalidArgument", "The request must name a version in versionId.")
    if not call.bucket_info.exists:  # DeleteObject would report a missing version as deleted.
        raise S3Error("NoSuchBucket", fields={"BucketName": call.bucket})
    return deletions.delete(call)


def put_expiry(call: S3Call, app: WSGIApp) -> Response:
    """Sets or clears an expiry and keeps the other metadata, also of a concurrent upload. Raises S3Error."""
    _record_as(call, "PutObjectExpiry")
    text = call.body(_WORD_BYTES_MAX)
    if not (seconds := text.removeprefix(b"@")).isdigit():
        raise S3Error("InvalidArgument", "The body must be a number of seconds, or @ and a Unix time.")
    del call.environ[keys.S3_REQUEST]  # This is the Swift API's POST, whose expiry needs the permission to delete.
    wanted: dict[str, str | None] = {"x-delete-at": None}
    if text != seconds or int(seconds):
        wanted["x-delete-after" if text == seconds else "x-delete-at"] = seconds.decode()
    response = change_object(call, head_object(call), lambda _: wanted)
    if not response.is_success:
        raise call.failure(response)
    response.discard()
    return _xml("ObjectExpiry", [])


def create_bucket(call: S3Call, app: WSGIApp) -> Response:
    """Runs CreateBucket in the account of the request's path. Raises S3Error."""
    _record_as(call, "CreateBucket")
    check_new_bucket(call.bucket)
    response = call.subrequest("HEAD")  # This verifies the token before the name is claimed.
    response.discard()
    if response.is_success:
        raise S3Error("BucketAlreadyOwnedByYou", "A bucket with this name already exists.")
    if response.status != HTTPStatus.NOT_FOUND:
        raise call.failure(response)
    return buckets.create_in(call, call.account, {}, call.header("x-storage-policy") or "")


def put_public_level(call: S3Call, app: WSGIApp) -> Response:
    """Sets the access that everyone has. Each step is authorized as the request that it is. Raises S3Error."""
    level = call.body(_WORD_BYTES_MAX).decode(errors="replace").strip().lower()
    if level not in SETTABLE_LEVELS:
        raise S3Error("InvalidArgument", f"The body must be one of {', '.join(SETTABLE_LEVELS)}.")
    set_level(_TokenRequests(call, app), call.bucket, level)
    return Response(HTTPStatus.NO_CONTENT)


def _record_as(call: S3Call, action: str) -> None:
    """The audit log would otherwise show a change of the bucket's metadata, and no key."""
    notes = notes_of(call.environ)
    notes.api, notes.action, notes.bucket, notes.key = S3, action, call.bucket, call.target.key or ""


def _xml(root: str, content: Content) -> Response:
    return Response(HTTPStatus.OK, {"content-type": "application/xml"}, document(root, content))


@dataclass(frozen=True, slots=True)
class _TokenRequests:
    """The AccessRequests of a caller with a token, which `app` adds to each request. Every method raises S3Error."""

    call: S3Call
    app: WSGIApp

    def policy(self) -> bytes | None:
        try:
            return self._s3("GET", "policy")
        except S3Error as error:
            if error.code != NO_POLICY:
                raise
            return None

    def acl(self) -> Element:
        return parsed(self._s3("GET", "acl"), "AccessControlPolicy")

    def change(self, method: str, subresource: str, body: bytes, headers: Mapping[str, str]) -> None:
        self._s3(method, subresource, body, headers)

    def readers(self, container: str) -> str | None:
        response = self._swift("HEAD", container, {})
        return text_of(response.headers.get(READ_ACL, "")) if response.is_success else None

    def post(self, container: str, headers: Mapping[str, str]) -> None:
        self._swift("POST", container, {name: wsgi_of(value) for name, value in headers.items()})

    def _s3(self, method: str, subresource: str, body: bytes = b"", headers: Mapping[str, str] | None = None) -> bytes:
        outer = self.call
        environ = child_environ(
            outer.environ, method, outer.environ["PATH_INFO"], source=SOURCE, body=body, headers=headers or {}
        )
        inner = S3Call(self.app, environ, outer.target, {subresource: ""}, None, None, outer.settings, outer.account)
        found = conditional(*(_OF_ACCESS[each, "bucket", subresource] for each in (method, "GET")))(inner).body
        assert isinstance(found, bytes)
        return found

    def _swift(self, method: str, container: str, headers: dict[str, str]) -> SubResponse:
        path = wsgi_of(f"/v1/{self.call.account}/{container}")
        environ = child_environ(self.call.environ, method, path, source=SOURCE, headers=headers)
        environ.pop(keys.S3_REQUEST, None)
        response = send(self.app, environ)
        if not response.is_success and response.status != HTTPStatus.NOT_FOUND:
            raise self.call.failure(response)
        response.discard()
        return response


CONSOLE_OPERATIONS: dict[tuple[str, str, str], Callable[[S3Call, WSGIApp], Response]] = {
    ("GET", "object", "objectEncryption"): object_encryption,
    ("GET", "object", "objectStorageClass"): object_storage_class,
    ("DELETE", "object", "objectVersion"): delete_version,
    ("PUT", "object", "objectExpiry"): put_expiry,
    ("PUT", "bucket", "bucket"): create_bucket,
    ("PUT", "bucket", "publicLevel"): put_public_level,
    ("PUT", "bucket", "removalCheck"): check_removal,
}
