"""The server-side copy of a version that a multipart upload created.

It keeps the parts and the checksum algorithm, and therefore the ETag and the checksum.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from urllib.parse import quote, urlencode

from objstore.client.errors import ClientError, RequestRefused
from objstore.client.login import ApiResponse
from objstore.client.s3 import S3Client, response_document
from objstore.core.body_checksum import HEADER, SIZES
from objstore.http.s3_documents import Content, document
from objstore.http.status import HTTPStatus

_KEPT = (
    "x-amz-meta-",
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
)


def copy_in_parts(s3: S3Client, source: str, version_id: str, to: str, *, is_new: bool) -> None:
    """Copies BUCKET/KEY to another one. With `is_new`, it replaces no object. Raises ClientError."""
    version = {"versionId": version_id}
    found = s3.request("HEAD", source, version, headers={"x-amz-checksum-mode": "ENABLED"}).headers
    tags = response_document(s3.request("GET", source, {"tagging": "", **version}).body, "Tagging").iter("Tag")
    headers = {name: value for name, value in found.items() if name.startswith(_KEPT)}
    if tagging := urlencode([(tag.findtext("Key", ""), tag.findtext("Value", "")) for tag in tags]):
        headers["x-amz-tagging"] = tagging
    algorithm = next((name for name in SIZES if HEADER + name in found), "")
    if algorithm:
        headers |= {f"{HEADER}algorithm": algorithm.upper(), f"{HEADER}type": found.get(f"{HEADER}type", "")}
    created = response_document(
        s3.request("POST", to, {"uploads": ""}, headers=headers).body, "InitiateMultipartUploadResult"
    )
    upload, start = {"uploadId": created.findtext("UploadId", "")}, 0
    parts: list[tuple[str, Content]] = []
    try:
        for number in map(str, range(1, int(found["etag"].strip('"').rpartition("-")[2]) + 1)):
            size = _part_size(s3, source, {"partNumber": number, **version})
            span = {"x-amz-copy-source-range": f"bytes={start}-{start + size - 1}"}
            copy = (
                {"x-amz-copy-source": f"{quote(source)}?versionId={quote(version_id, safe='')}", **span} if size else {}
            )
            response = s3.request("PUT", to, {"partNumber": number, **upload}, headers=copy)
            parts.append(("Part", [("PartNumber", number), *_identifiers(response, algorithm, is_copy=size > 0)]))
            start += size
        condition = {"if-none-match": "*"} if is_new else {}
        response = s3.request("POST", to, upload, document("CompleteMultipartUpload", parts), condition)
        response_document(response.body, "CompleteMultipartUploadResult")
    except BaseException:
        with suppress(ClientError):
            s3.request("DELETE", to, upload)
        raise


def _part_size(s3: S3Client, source: str, query: Mapping[str, str]) -> int:
    try:
        return int(s3.request("HEAD", source, query).headers["content-length"])
    except RequestRefused as error:
        if error.status != HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:
            raise
        return 0  # No range can describe an empty last part.


def _identifiers(response: ApiResponse, algorithm: str, *, is_copy: bool) -> Iterator[tuple[str, str]]:
    """Yields the ETag and the checksum of a stored part, as the elements with which the completion names it."""
    result = response_document(response.body, "CopyPartResult") if is_copy else None
    headers = {"ETag": "etag", **({f"Checksum{algorithm.upper()}": HEADER + algorithm} if algorithm else {})}
    for element, header in headers.items():
        yield element, response.headers[header] if result is None else result.findtext(element, "")
