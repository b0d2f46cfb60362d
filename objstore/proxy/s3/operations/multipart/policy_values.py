"""The condition values of a multipart upload.

A client states the ACL, the tags and the storage class once, in CreateMultipartUpload. The later requests of the upload
need s3:PutObject as well, so a policy that requires one of these values would refuse every part. They are therefore
authorized with the values of the request that created the upload, and their own headers, which have no effect, do not
count.

The record also names the uploader. As on AWS, the uploader needs no further permission to list or abort the upload.
"""

from collections.abc import Callable, Mapping
from urllib.parse import parse_qs, urlencode

from objstore.core.http.headers import environ_key
from objstore.core.object_tags import stored_tags
from objstore.http.wsgi.environ import S3_REQUEST
from objstore.proxy.authz.check import caller_has_policies
from objstore.proxy.authz.iam.principal import PRINCIPAL, IamPrincipal
from objstore.proxy.authz.operation import GrantedBy, Permission, S3Request, tag_values
from objstore.proxy.authz.policy.condition_keys import COPY_SOURCE
from objstore.proxy.object_layer.uploads import StoredUpload
from objstore.proxy.s3.access.settings import access_of
from objstore.proxy.s3.actions import amend
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.operations.multipart.upload import opened, requested_upload
from objstore.proxy.s3.protocol.errors import S3Error

STORED = "x-object-sysmeta-objstore-upload-conditions"
"""A header of the upload's record and of its object: condition values and the uploader, as a query."""
RESUME_TAG = "objstore.s3.resume_tag"
"""The environ key of the tag that stands for an uploader who has a token (proxy/s3/token_uploads.py)."""
_UPLOADER = "uploader"
_KEPT = ("s3:x-amz-", "s3:object-lock-", "s3:requestobjecttag")
_OF_EACH_REQUEST = (COPY_SOURCE, "s3:x-amz-content-sha256")
_STORED_BYTES_MAX = 4096
"""Other servers accept header lines of 8 KiB. The longest values, which are grants or tags, are left out to fit."""


def stored_headers(call: S3Call) -> dict[str, str]:
    """Returns the headers that CreateMultipartUpload stores with the upload, as environ keys."""
    text = stored_values(call)
    return {environ_key(STORED): text} if text else {}


def stored_values(call: S3Call, *, names_uploader: bool = True) -> str:
    """Returns the request's value for the header STORED."""
    request: S3Request = call.environ[S3_REQUEST]
    kept = {key: each for key, each in request.values.items() if key.startswith(_KEPT) and key not in _OF_EACH_REQUEST}
    kept[_UPLOADER] = _caller(call) if names_uploader else ()
    fields = sorted((urlencode({key: each}, doseq=True) for key, each in kept.items() if each), key=len)
    while sum(len(field) + 1 for field in fields) > _STORED_BYTES_MAX:
        fields.pop()
    return "&".join(fields)


def continued_id(call: S3Call) -> str:
    """Returns the id of the upload that UploadPart or CompleteMultipartUpload names. Raises S3Error."""
    upload = requested_upload(call)
    if access_of(call, call.bucket_info).policy is not None or caller_has_policies(call.environ):
        # The client's own permission is checked by the first request after this one.
        with opened(call, upload, is_authorized=True) as stored:
            if not (record := stored.open_record()):  # A client repeats a completion whose response it has missed.
                completed = stored.completed_object()
                record = {} if completed is None else {STORED: completed.headers.get(STORED, "")}
        amend(call.environ, _values(record))
    return upload


def as_uploader_if_denied[T](call: S3Call, method: str, step: Callable[[StoredUpload], T]) -> T:
    """Runs ListParts or AbortMultipartUpload on the request's upload. Raises S3Error.

    If the request is refused and the caller has created the upload, it is authorized like a part of the upload. A Deny
    of the request's own action still applies.
    """
    upload = requested_upload(call)
    try:
        with opened(call, upload, method) as stored:
            return step(stored)
    except S3Error as error:
        if error.code != "AccessDenied" or not _caller(call):
            raise
        with opened(call, upload, is_authorized=True) as stored:
            record = stored.open_record() or {}
        if not is_uploader(call, record):
            raise
    request: S3Request = call.environ[S3_REQUEST]
    call.environ[S3_REQUEST] = request._replace(action="s3:PutObject")
    amend(call.environ, _values(record), Permission(request.action, GrantedBy.DEFAULT))
    with opened(call, upload, method) as stored:
        return step(stored)


def is_uploader(call: S3Call, record: Mapping[str, str]) -> bool:
    """Returns whether the caller has created the upload with this record."""
    return _values(record).get(_UPLOADER) == _caller(call)


def _caller(call: S3Call) -> tuple[str, ...]:
    """Returns the caller's ID in IAM, or else the caller's name. The result is empty for an anonymous client."""
    if RESUME_TAG in call.environ:
        return (f".resume:{call.environ[RESUME_TAG]}",)  # No user's name begins with a dot.
    principal: IamPrincipal | None = call.environ.get(PRINCIPAL)
    return () if call.signed is None else (call.signed.key.user if principal is None else principal.names[-1],)


def _values(record: Mapping[str, str]) -> Mapping[str, tuple[str, ...]]:
    values = {key: tuple(each) for key, each in parse_qs(record.get(STORED, "")).items()}
    return values | tag_values(stored_tags(record.get))
