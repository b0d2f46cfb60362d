"""A read of a multipart object gets 503 while the servers of a part fail, so that clients retry it."""

import pytest

from tests.support.object_filters import fails


@pytest.fixture
def key(s3, bucket):
    upload = s3("POST", bucket, "k", query={"uploads": ""}).text("UploadId")
    etag = s3("PUT", bucket, "k", query={"uploadId": upload, "partNumber": "1"}, body=b"part").headers["etag"]
    part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
    body = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"
    assert s3("POST", bucket, "k", query={"uploadId": upload}, body=body.encode()).status == 200
    return "k"


@pytest.mark.parametrize(("failure", "status"), [(503, 503), (404, 409), (500, 409)])
def test_only_an_unavailable_part_is_worth_a_retry(s3, site, bucket, key, failure, status):
    site.faults.append(fails("GET", "\0part\0", failure))
    responses = [
        s3("GET", bucket, key),
        s3("GET", bucket, key, headers={"range": "bytes=1-2"}),
        s3("GET", bucket, key, query={"partNumber": "1"}),
        s3("PUT", bucket, "copy", headers={"x-amz-copy-source": f"/{bucket}/{key}"}),
    ]
    assert [each.status for each in responses] == [status] * 4
    site.faults.clear()
    assert s3("GET", bucket, key).body == b"part"
