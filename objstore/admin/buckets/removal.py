"""Deletion of the objects, versions and delete markers of a bucket. Unfinished uploads end with the bucket itself."""

from collections.abc import Iterator
from urllib.parse import unquote_plus

from objstore.client.removal_check import check_removal
from objstore.client.s3 import S3Client, response_document
from objstore.client.transfer.workers import JobResult, JobStatus, TransferJob, Workers
from objstore.core.version_names import NULL
from objstore.http.s3_documents import text_in

_CONCURRENCY = 8


def empty_bucket(s3: S3Client, bucket: str, *, has_versions: bool = True) -> Iterator[JobResult]:
    """Deletes the contents and yields the result of each deletion.

    It ends after a page in which a deletion has failed, and when a lagging listing has nothing new.

    has_versions: False if the bucket has never had versioning. The permission to delete objects then suffices.
    Raises ClientError if a listing fails, and before any deletion if one of them or the bucket's would be refused.
    """
    check_removal(s3.account, bucket, of_versions=True)
    previous: set[str] = set()
    while page := _first_page(s3, bucket, has_versions):
        if not (jobs := [job for job in page if job.source not in previous]):
            return
        previous = {job.source for job in page}
        results = list(Workers(_CONCURRENCY, s3.account.session.stop).run(jobs))
        yield from results
        if any(each.kind is JobStatus.FAILED for each in results):
            return


def _first_page(s3: S3Client, bucket: str, has_versions: bool) -> list[TransferJob]:
    """Returns a job for each item of a listing. DeleteObjects is not used, because XML cannot express every key."""

    def job(path: str, version_id: str) -> TransferJob:
        def delete() -> JobResult:
            s3.request("DELETE", path, {"versionId": version_id} if has_versions or version_id != NULL else {})
            return JobResult(JobStatus.COPIED, path)

        return TransferJob(f"{path} {version_id}", "", 1, delete)

    listing = s3.request("GET", bucket, {"versions": "", "encoding-type": "url"})
    return [
        job(f"{bucket}/{unquote_plus(text_in(item, 'Key') or '')}", text_in(item, "VersionId") or "")
        for item in response_document(listing.body, "ListVersionsResult")
        if item.tag in ("Version", "DeleteMarker")
    ]
