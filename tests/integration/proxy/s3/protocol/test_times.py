"""An object has one modification time in headers, listings, copy results and conditions, and it is never rounded up."""

import json
import time
from email.utils import formatdate

import pytest

from objstore.core.timestamp import Timestamp
from objstore.runtime.clock import SystemClock
from tests.support.s3_uploads import ACCOUNT, Upload

SECOND = int(time.time()) + 3600
ENABLED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
TAGS = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"


def header(offset_s=0):
    return formatdate(SECOND + offset_s, usegmt=True)


LISTED = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(SECOND))


@pytest.fixture
def set_clock(monkeypatch):
    """set_clock(seconds) stops the clocks of the proxy and its filters at that time."""
    return lambda seconds: monkeypatch.setattr(SystemClock, "now", lambda _: Timestamp.from_seconds(seconds))


def plain(s3, bucket, set_clock):
    s3("PUT", bucket, "k", body=b"abc")


def multipart(s3, bucket, set_clock):
    upload = Upload(s3, bucket)
    upload.put(1, b"abc")
    assert s3("GET", bucket, query={"uploads": ""}).texts("Initiated") == [LISTED]
    assert s3("GET", bucket, "k", query={"uploadId": upload.id}).texts("LastModified") == [LISTED]
    copied = s3("PUT", bucket, "k", query={"uploadId": upload.id, "partNumber": "2"}, headers=source(bucket))
    assert copied.text("LastModified") == LISTED
    set_clock(SystemClock().now().seconds + 0.01)
    upload.complete()


def copy(s3, bucket, set_clock):
    assert s3("PUT", bucket, "k", headers=source(bucket)).text("LastModified") == LISTED


def versioned_copy(s3, bucket, set_clock):
    s3("PUT", bucket, query={"versioning": ""}, body=ENABLED)
    copy(s3, bucket, set_clock)


def tagged_version(s3, bucket, set_clock):
    versioned_copy(s3, bucket, set_clock)
    set_clock(SECOND + 5.5)
    assert s3("PUT", bucket, "k", query={"tagging": ""}, body=TAGS).status == 200


def tagged(s3, bucket, set_clock, write=plain):
    write(s3, bucket, set_clock)
    set_clock(SECOND + 2.5)
    assert s3("PUT", bucket, "k", query={"tagging": ""}, body=TAGS).status == 200
    set_clock(SECOND + 3.5)
    assert s3("PUT", bucket, "k", query={"acl": ""}, headers={"x-amz-acl": "authenticated-read"}).status == 200


def tagged_multipart(s3, bucket, set_clock):
    tagged(s3, bucket, set_clock, multipart)


def uncovered_null_version(s3, bucket, set_clock, write=plain):
    write(s3, bucket, set_clock)
    set_clock(SECOND + 5.5)
    s3("PUT", bucket, query={"versioning": ""}, body=ENABLED)
    newer = s3("PUT", bucket, "k", body=b"newer").headers["x-amz-version-id"]
    set_clock(SECOND + 9.5)
    assert s3("DELETE", bucket, "k", query={"versionId": newer}).status == 204


def source(bucket, key="source"):
    return {"x-amz-copy-source": f"/{bucket}/{key}"}


@pytest.mark.sampled
@pytest.mark.parametrize("fraction", [0.0, 0.2])
@pytest.mark.parametrize(
    "write",
    [
        plain,
        multipart,
        copy,
        versioned_copy,
        tagged_version,
        uncovered_null_version,
        tagged,
        tagged_multipart,
    ],
)
def test_every_response_has_the_second_in_which_the_object_was_written(s3, bucket, set_clock, write, fraction):
    s3("PUT", bucket, "source", body=b"abc")
    set_clock(SECOND + fraction)
    write(s3, bucket, set_clock)
    set_clock(SECOND + 20)

    attributes = s3("GET", bucket, "k", query={"attributes": ""}, headers={"x-amz-object-attributes": "ETag"})
    for response in (s3("HEAD", bucket, "k"), s3("GET", bucket, "k"), attributes):
        assert response.headers["last-modified"] == header()
    for query in ({}, {"list-type": "2"}, {"versions": ""}):
        assert s3("GET", bucket, query={"prefix": "k", **query}).texts("LastModified") == [LISTED]

    def statuses(name, **others):
        return [s3("GET", bucket, "k", headers={name: header(offset), **others}).status for offset in (-1, 0, 1)]

    assert statuses("if-modified-since") == [200, 304, 304]
    assert statuses("if-unmodified-since") == [412, 200, 200]
    assert statuses("if-range", range="bytes=0-0") == [200, 206, 200]
    assert s3("GET", bucket, "k", headers={"if-modified-since": header()}).headers["last-modified"] == header()

    def copied(name, offset):
        headers = {**source(bucket, "k"), f"x-amz-copy-source-{name}": header(offset)}
        return s3("PUT", bucket, f"{name}{offset}", headers=headers).status

    assert [copied("if-modified-since", offset) for offset in (-1, 0)] == [200, 412]
    assert [copied("if-unmodified-since", offset) for offset in (-1, 0)] == [412, 200]
    deleted = [s3("DELETE", bucket, "k", headers={"x-amz-if-match-last-modified-time": header(n)}) for n in (1, 0)]
    assert [response.status for response in deleted] == [412, 204]


@pytest.mark.long
def test_tags_move_only_the_time_of_the_swift_api(s3, bucket, set_clock):
    set_clock(SECOND + 0.2)
    tagged(s3, bucket, set_clock)
    assert s3("HEAD", bucket, "k").headers["last-modified"] == header()
    assert s3("GET", bucket, query={"delimiter": "/"}).texts("LastModified") == [LISTED]
    assert s3.swift.head(f"{ACCOUNT}/{bucket}/k").headers["last-modified"] == header(4)
    (row,) = json.loads(s3.swift.get(f"{ACCOUNT}/{bucket}", query="format=json").body)
    assert row["last_modified"][:19] == Timestamp.from_seconds(SECOND + 3).isoformat[:19]


@pytest.mark.long
def test_a_tagged_object_keeps_its_time_as_the_null_version(s3, bucket, set_clock):
    set_clock(SECOND + 0.2)
    uncovered_null_version(s3, bucket, set_clock, tagged)
    assert s3("HEAD", bucket, "k").headers["last-modified"] == header()
    for query in ({}, {"versions": ""}):
        assert s3("GET", bucket, query=query).texts("LastModified") == [LISTED]
    assert ";" not in json.loads(s3.swift.get(f"{ACCOUNT}/{bucket}", query="format=json").body)[0]["hash"]


def test_a_conditional_read_usually_takes_one_request(s3, site, bucket, set_clock):
    set_clock(SECOND + 0.2)
    plain(s3, bucket, set_clock)
    site.seen.clear()
    assert s3("GET", bucket, "k", headers={"if-modified-since": header()}).status == 304
    assert site.methods("GET") == [f"/v1/AUTH_a/{bucket}/k"]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("date", "status"), [("Fri, 31 Dec 9999 23:59:59 GMT", 304), ("Mon, 01 Jan 1900 00:00:00 GMT", 200), ("soon", 200)]
)
def test_extreme_and_invalid_dates(s3, bucket, date, status):
    s3("PUT", bucket, "k")
    assert s3("GET", bucket, "k", headers={"if-modified-since": date}).status == status
