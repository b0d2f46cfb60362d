"""The tests of the clients' suites that do not pass or do not run, each with its reason.

In a table of tests that are left out, a key has parts of their names, separated by spaces.
"""

from typing import NamedTuple


class Failure(NamedTuple):
    """tests: Patterns of names, separated by spaces. message: A regular expression for how they fail or are skipped."""

    tests: str
    message: str
    reason: str


BOTOCORE = (
    Failure(
        "TestS3Presign*Standard.test_presign_sigv? TestS3Presign*Standard.test_presign_post_sigv?",
        "Host was suppose to",
        "Before they send a request, they assert that the URL has a host name of AWS.",
    ),
)
MINIO_GO = (
    Failure(
        "testListMultipartUpload",
        "ListMultipartUploads-prefix failed",
        "It expects an empty owner and storage class, and an upload that does not follow the markers. objstore lists "
        "uploads as AWS's reference describes.",
    ),
    Failure("testGetObjectS3Zip", "NotImplemented", "objstore does not read files inside ZIP archives."),
    Failure("testObjectAnnotations", "NotImplemented", "objstore has no annotations of objects."),
    Failure("testBucketNotification", "Skipped", "It skips itself, because no target of events is configured for it."),
)
S3TRANSFER_LEFT_OUT = {
    "exits_quick": "They assert that the client cancels within five seconds, which fails on a busy machine.",
}
PYARROW_LEFT_OUT = {
    "real_aws resolve_s3_region wrong_region s3_finalize": "They use public buckets of AWS.",
    "s3_options s3_proxy_options": "They only construct clients, whose look-ups at AWS are retried for minutes.",
    "FSSpecHandler cloudpickle uwsgi": "They test pyarrow with other packages: s3fs, cloudpickle and uWSGI.",
}
