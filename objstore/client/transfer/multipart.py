"""One multipart upload, through the requests of proxy/s3/token_uploads.py.

An upload that was interrupted stays open, so that the same command can resume it, and the cluster aborts it when it is
abandoned. An upload that can never succeed is aborted at once.
"""

import base64
import hashlib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from xml.etree.ElementTree import Element

from objstore.client.account import Account
from objstore.client.errors import ClientError, RequestRefused
from objstore.client.exchange import BytesBody, ReplayableBody
from objstore.client.location import RemoteLocation
from objstore.client.login import ApiResponse
from objstore.client.s3 import refusal_in, response_document
from objstore.client.transfer.file_content import FileChanged
from objstore.core.names import quoted
from objstore.http.status import HTTPStatus, is_success

CAPABILITY = "multipart_uploads"
PART_BYTES_MAX = 5 << 30
_FINAL = frozenset({400, 403, 404, 405, 409, 412, 413, 416, 501})
"""The statuses that a repetition would get again."""


def part_limits(account: Account) -> tuple[int, int]:
    """Returns the minimum size of every part but the last, and the maximum number of parts."""
    return account.limit(CAPABILITY, "min_part_size", 5 << 20), account.limit(CAPABILITY, "max_parts", 10_000)


class MultipartUpload:
    """An open upload. Every method raises ClientError, whose subclass S3Refused carries the error code."""

    def __init__(self, account: Account, to: RemoteLocation, headers: Mapping[str, str], version: str) -> None:
        """Creates the upload, or finds the one that an earlier attempt has left.

        headers: Those of the future object, with S3's names.
        version: A text that changes with the content and with its split into parts.
        """
        self._account = account
        self._to = to
        tag = hashlib.sha256(repr((version, sorted(headers.items()))).encode()).hexdigest()
        self._query = {"s3": "upload", "key": to.name, "resume": tag}
        created = self._document(self._send("POST", headers=headers), "InitiateMultipartUploadResult")
        self._query["uploadId"] = created.findtext("UploadId", "")

    @contextmanager
    def aborted_if_hopeless(self) -> Iterator[None]:
        try:
            yield
        except (FileChanged, RequestRefused) as error:
            if isinstance(error, FileChanged) or error.status in _FINAL:
                with suppress(ClientError):
                    self._send("DELETE")
            raise

    def stored_parts(self) -> dict[int, str]:
        """Returns the ETags of the parts by number. It is empty if a policy denies their listing."""
        found: dict[int, str] = {}
        while True:
            try:
                response = self._send("GET", {"part-number-marker": str(max(found, default=0))})
            except RequestRefused as error:
                if error.status != HTTPStatus.FORBIDDEN:
                    raise
                return found
            page = self._document(response, "ListPartsResult")
            found |= {int(part.findtext("PartNumber", "0")): _etag_in(part) for part in page.iter("Part")}
            if page.findtext("IsTruncated") != "true":
                return found

    def put_part(self, number: int, body: ReplayableBody, md5: str) -> str:
        """Stores a part unless it differs from the MD5, and returns its ETag."""
        headers = {"Content-MD5": base64.b64encode(bytes.fromhex(md5)).decode()}
        return self._send("PUT", {"partNumber": str(number)}, headers, body).headers.get("etag", "").strip('"')

    def copy_part(self, number: int, source: RemoteLocation, version_id: str, span: range) -> str:
        """Stores some bytes of an object, or of its version with this id, as a part. Returns the part's ETag."""
        headers = {
            "x-amz-copy-source": quoted(source.path) + (f"?versionId={version_id}" if version_id else ""),
            "x-amz-copy-source-range": f"bytes={span.start}-{span.stop - 1}",
        }
        return _etag_in(self._document(self._send("PUT", {"partNumber": str(number)}, headers), "CopyPartResult"))

    def complete(self, etags: Sequence[str]) -> None:
        """Stores the object, provided that the parts have these ETags."""
        parts = (f"<Part><PartNumber>{at}</PartNumber><ETag>{etag}</ETag></Part>" for at, etag in enumerate(etags, 1))
        body = BytesBody(f"<CompleteMultipartUpload>{''.join(parts)}</CompleteMultipartUpload>".encode())
        self._document(self._send("POST", body=body), "CompleteMultipartUploadResult")

    def _send(
        self,
        method: str,
        query: Mapping[str, str] | None = None,
        headers: Mapping[str, str] | None = None,
        body: ReplayableBody | None = None,
    ) -> ApiResponse:
        query, path = {**self._query, "method": method, **(query or {})}, f"/{self._to.container}"
        response = self._account.session.request("POST", path, query=query, headers=headers, body=body, also=_FINAL)
        if not is_success(response.status):
            raise refusal_in(str(self._to), response)
        return response

    def _document(self, response: ApiResponse, root: str) -> Element:
        """A slow operation begins its response with 200, and then has its error in the body."""
        if b"<Error>" in response.body:
            raise refusal_in(str(self._to), response)
        return response_document(response.body, root)


def _etag_in(element: Element) -> str:
    return element.findtext("ETag", "").strip('"')
