"""The access of S3's operations to multipart uploads (object_layer/uploads.py), and what they store in a record."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import NamedTuple
from urllib.parse import quote, unquote

from objstore.core.row_etag import split
from objstore.core.uploads import UPLOAD_ID, is_adopted_id
from objstore.http.s3_documents import Content
from objstore.http.wsgi.subrequest import SubResponse, call_with_errors
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.object_layer.service import uploads_through
from objstore.proxy.object_layer.uploads import StoredUpload, UploadContainer
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.operations.multipart.checksum_kind import ChecksumKind
from objstore.proxy.s3.protocol.errors import S3Error

KIND = "x-object-sysmeta-objstore-upload"
"""A header of the upload's record. It holds the future object's ChecksumKind and the UploadAccounts."""


@contextmanager
def uploads_of(call: S3Call, method: str, *, is_authorized: bool = False) -> Iterator[UploadContainer]:
    """Yields the bucket's uploads, once a request with this method has passed the filters. Raises S3Error.

    is_authorized: Lets the client see parts, which otherwise requires permission to write to the bucket.
    """
    found = uploads_through(partial(call.subrequest, method, key=call.target.key, is_authorized=is_authorized))
    if isinstance(found, SubResponse):
        raise call.failure(found)
    try:
        yield found
    except OperationRefused as refused:
        raise call.failure(call_with_errors(refused.response, {})) from None


@contextmanager
def opened(call: S3Call, upload: str, method: str = "HEAD", *, is_authorized: bool = False) -> Iterator[StoredUpload]:
    """Works like uploads_of() for one upload of the call's key."""
    with uploads_of(call, method, is_authorized=is_authorized) as uploads:
        yield uploads.upload(call.key, upload)


@contextmanager
def upload_of_object(call: S3Call, headers: Mapping[str, str]) -> Iterator[StoredUpload]:
    """Yields the upload with the parts of a multipart object that the client has been allowed to read."""
    with uploads_of(call, "HEAD", is_authorized=True) as uploads:
        yield StoredUpload(uploads, call.key, headers[UPLOAD_ID])


def requested_upload(call: S3Call) -> str:
    """Returns the request's uploadId. Raises S3Error."""
    upload = call.query["uploadId"]
    # The stored id of an adopted upload would bypass the permission for Swift's container.
    if not upload or "/" in upload or "\0" in upload or is_adopted_id(upload):
        raise missing(upload)
    return upload


def missing(upload: str) -> S3Error:
    return S3Error("NoSuchUpload", fields={"UploadId": upload})


class UploadAccounts(NamedTuple):
    """The account that created an upload and the account that will own its object. "" means the bucket's owner."""

    initiator: str = ""
    owner: str = ""

    @classmethod
    def load(cls, text: str) -> UploadAccounts:
        """Parses the upload's KIND header or the hash of its row."""
        parameters = split(text)[1]
        return cls(*(unquote(parameters.get(name, "")) for name in cls._fields))

    @property
    def parameters(self) -> dict[str, str]:
        """The parameters that are added to the upload's KIND header and to its row."""
        return {name: quote(account, safe="") for name, account in self._asdict().items() if account}

    def elements(self, bucket_owner: str) -> list[tuple[str, Content]]:
        return [
            (name, [("ID", account or bucket_owner), ("DisplayName", account or bucket_owner)])
            for name, account in (("Initiator", self.initiator), ("Owner", self.owner))
        ]


def kind_of(headers: Mapping[str, str]) -> ChecksumKind | None:
    """Returns the checksum kind in the headers of an upload's record."""
    return ChecksumKind.load(headers.get(KIND, ""))
