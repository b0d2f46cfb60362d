"""Deletion of everything in a bucket: objects, versions, delete markers and unfinished multipart uploads."""

from __future__ import annotations

from collections.abc import Iterator
from urllib.parse import unquote_plus

from objstore.client.s3 import S3Client, response_document
from objstore.client.transfer.workers import JobResult, JobStatus, TransferJob, Workers
from objstore.s3.protocol.documents import text_in

_CONCURRENCY = 8
_VERSIONS = ("versions", "ListVersionsResult", ("Version", "DeleteMarker"), "VersionId", "versionId")
_UPLOADS = ("uploads", "ListMultipartUploadsResult", ("Upload",), "UploadId", "uploadId")


def empty_bucket(s3: S3Client, bucket: str) -> Iterator[JobResult]:
    """Deletes the contents and yields the result of each deletion. Raises ClientError if a listing fails.

    It ends after a page in which a deletion has failed, and when a lagging listing has nothing new.
    """
    for kind in (_UPLOADS, _VERSIONS):
        previous: set[str] = set()
        while page := _first_page(s3, bucket, *kind):
            if not (jobs := [job for job in page if job.source not in previous]):
                break
            previous = {job.source for job in page}
            results = list(Workers(_CONCURRENCY, s3.account.session.stop).run(jobs))
            yield from results
            if any(each.kind is JobStatus.FAILED for each in results):
                return


def _first_page(
    s3: S3Client, bucket: str, subresource: str, root: str, tags: tuple[str, ...], id_tag: str, parameter: str
) -> list[TransferJob]:
    """Returns a job for each item of a listing. DeleteObjects is not used, because XML cannot express every key."""

    def job(path: str, item_id: str) -> TransferJob:
        def delete() -> JobResult:
            s3.request("DELETE", path, {parameter: item_id})
            return JobResult(JobStatus.COPIED, path)

        return TransferJob(f"{path} {item_id}", "", 1, delete)

    page = response_document(s3.request("GET", bucket, {subresource: "", "encoding-type": "url"}).body, root)
    return [
        job(f"{bucket}/{unquote_plus(text_in(item, 'Key') or '')}", text_in(item, id_tag) or "")
        for item in page
        if item.tag in tags
    ]
