"""The server-side copy of a version that a multipart upload created. It keeps the parts, and therefore the ETag."""

from __future__ import annotations

from contextlib import suppress
from urllib.parse import quote, urlencode

from objstore.client.errors import ClientError
from objstore.client.s3 import S3Client, response_document
from objstore.s3.protocol.documents import Content, document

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
    found = s3.request("HEAD", source, version).headers
    tags = response_document(s3.request("GET", source, {"tagging": "", **version}).body, "Tagging").iter("Tag")
    headers = {name: value for name, value in found.items() if name.startswith(_KEPT)}
    if tagging := urlencode([(tag.findtext("Key", ""), tag.findtext("Value", "")) for tag in tags]):
        headers["x-amz-tagging"] = tagging
    created = response_document(
        s3.request("POST", to, {"uploads": ""}, headers=headers).body, "InitiateMultipartUploadResult"
    )
    upload, start = {"uploadId": created.findtext("UploadId", "")}, 0
    parts: list[tuple[str, Content]] = []
    try:
        for number in map(str, range(1, int(found["etag"].strip('"').rpartition("-")[2]) + 1)):
            size = int(s3.request("HEAD", source, {"partNumber": number, **version}).headers["content-length"])
            span = {"x-amz-copy-source-range": f"bytes={start}-{start + size - 1}"}
            copy = {"x-amz-copy-source": f"{quote(source)}?versionId={version_id}", **span} if size else {}
            response = s3.request("PUT", to, {"partNumber": number, **upload}, headers=copy)
            etag = (
                response_document(response.body, "CopyPartResult").findtext("ETag", "")
                if size
                else response.headers["etag"]
            )
            parts.append(("Part", [("PartNumber", number), ("ETag", etag)]))
            start += size
        condition = {"if-none-match": "*"} if is_new else {}
        response = s3.request("POST", to, upload, document("CompleteMultipartUpload", parts), condition)
        response_document(response.body, "CompleteMultipartUploadResult")
    except BaseException:
        with suppress(ClientError):
            s3.request("DELETE", to, upload)
        raise
