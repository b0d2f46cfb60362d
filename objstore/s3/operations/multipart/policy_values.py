"""The condition values of a multipart upload.

A client states the ACL, the tags and the storage class once, in CreateMultipartUpload. The later requests of the upload
need s3:PutObject as well, so a policy that requires one of these values would refuse every part. They are therefore
authorized with the values of the request that created the upload, and their own headers, which have no effect, do not
count.
"""

from __future__ import annotations

from collections.abc import Mapping
from urllib.parse import parse_qsl, urlencode

from objstore.authz.operation import S3Request, tag_values
from objstore.authz.policy.condition_keys import COPY_SOURCE
from objstore.core.http.headers import environ_key
from objstore.core.object_tags import stored_tags
from objstore.http.wsgi.environ import S3_REQUEST
from objstore.s3.access.settings import access_of
from objstore.s3.actions import amend
from objstore.s3.call import S3Call
from objstore.s3.operations.multipart.upload import MultipartUpload

STORED = "x-object-sysmeta-objstore-upload-conditions"
"""A header of the upload's record: the values of s3:x-amz-… keys, encoded as a query. The tags are stored anyway."""
_OF_EACH_REQUEST = (COPY_SOURCE, "s3:x-amz-content-sha256")
_STORED_BYTES_MAX = 4096
"""Other servers accept header lines of 8 KiB. The parts of an upload with longer grants have no values for them."""


def stored_headers(call: S3Call) -> dict[str, str]:
    """Returns the headers that CreateMultipartUpload stores with the upload, as environ keys."""
    request: S3Request = call.environ[S3_REQUEST]
    kept = {key: value for key, value in request.values.items() if key.startswith(("s3:x-amz-", "s3:object-lock-"))}
    text = urlencode({key: value for key, value in kept.items() if key not in _OF_EACH_REQUEST}, doseq=True)
    return {environ_key(STORED): text} if 0 < len(text) <= _STORED_BYTES_MAX else {}


def continued_upload(call: S3Call) -> MultipartUpload:
    """Returns the upload that UploadPart or CompleteMultipartUpload names. Raises S3Error."""
    upload = MultipartUpload.of(call)
    session = call.signed.key.session if call.signed is not None else None
    if access_of(call, call.bucket_info).policy is not None or (session is not None and session.policy is not None):
        # The client's own permission is checked by the first subrequest after this one.
        record = MultipartUpload(call, upload.id, is_authorized=True).subrequest("HEAD", upload.name)
        record.discard()
        if record.is_success:
            amend(call.environ, _loaded(record.headers))
    return upload


def _loaded(headers: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    values = {key: (value,) for key, value in parse_qsl(headers.get(STORED, ""), keep_blank_values=True)}
    return values | tag_values(stored_tags(headers.get))
