"""proxy/s3/operations/objects.py: the Swift API requests that reads and writes translate to."""

import hashlib
from base64 import b64encode

import pytest

from objstore.core.uploads import part_name
from objstore.http.wsgi.response import Response, bad_request
from tests.support.s3_uploads import Upload
from tests.unit.proxy.s3.world import OK, World

pytestmark = pytest.mark.usefixtures("low_threshold")


@pytest.mark.parametrize(
    ("headers", "key", "value"),
    [
        ({"range": "bytes=0-1"}, "HTTP_RANGE", "bytes=0-1"),
        ({"range": "bytes=0-1,4-5"}, "HTTP_RANGE", ""),
        ({"if-unmodified-since": "x"}, "HTTP_IF_UNMODIFIED_SINCE", "x"),
        ({"if-unmodified-since": "x", "if-match": "a"}, "HTTP_IF_UNMODIFIED_SINCE", ""),
    ],
    ids=str,
)
def test_conditions_and_ranges_are_s3s(headers, key, value):
    world = World(OK)
    assert world.ask("GET", "/photos/a", headers=headers).status == 200
    assert world.inner.last[key] == value


def test_what_is_wrong_with_a_request_is_said():
    reply = World(bad_request("Too many metadata items; max 90")).ask("PUT", "/photos/a", b"x")
    assert reply.status == 400 and b"<Message>Too many metadata items; max 90</Message>" in reply.body


def test_no_page_of_another_kind_is_said_again():
    reply = World(Response(400, {"content-type": "text/html"}, b"<html>")).ask("PUT", "/photos/a", b"x")
    assert reply.status == 400 and b"html" not in reply.body


# Another client writes the same name concurrently, slightly later.

BODIES = pytest.mark.parametrize("body", [b"mine", b"mine" * 50_000], ids=["short", "long"])


def quoted_md5(body):
    return f'"{hashlib.md5(body).hexdigest()}"'


@pytest.fixture
def overtaken(site):
    """Have the proxy say so of whatever is written to a name that ends so. It has not read the body."""

    def overtake(name):
        answers = {"PUT": 202, "DELETE": 409}
        headers = {"last-modified": "Thu, 01 Jan 2026 00:00:00 GMT"}

        def late(environ):
            status = answers.get(environ["REQUEST_METHOD"])
            return Response(status, headers) if status and environ["PATH_INFO"].endswith(name) else None

        site.faults.append(late)

    return overtake


@pytest.mark.long
@BODIES
def test_who_writes_an_object_that_is_replaced_at_once_hears_of_his_own(s3, bucket, overtaken, body):
    overtaken("/k")
    reply = s3.request("PUT", f"/{bucket}/k", body=body)
    assert (reply.status, reply.headers["etag"]) == (200, quoted_md5(body))


@BODIES
@pytest.mark.parametrize(
    "said",
    [{"content-md5": b64encode(hashlib.md5(b"other").digest()).decode()}, {"x-amz-checksum-crc32": "AAAAAA=="}],
    ids=["md5", "crc32"],
)
def test_a_wrong_body_is_refused_though_it_would_be_replaced_at_once(s3, bucket, overtaken, body, said):
    overtaken("/k")
    assert s3.request("PUT", f"/{bucket}/k", headers=said, body=body).code == "BadDigest"


@pytest.mark.long
@BODIES
def test_so_it_is_with_parts(s3, bucket, overtaken, body):
    upload = Upload(s3, bucket)
    overtaken(part_name(upload.id, 1))
    assert upload.put(1, body).headers["etag"] == quoted_md5(body)


@pytest.mark.long
@BODIES
def test_so_it_is_with_copies(s3, bucket, overtaken, body):
    s3.request("PUT", f"/{bucket}/source", body=body)
    source = {"x-amz-copy-source": f"/{bucket}/source"}
    upload = Upload(s3, bucket)
    overtaken("/k")
    overtaken(part_name(upload.id, 1))
    assert s3.request("PUT", f"/{bucket}/k", headers=source).text("ETag") == quoted_md5(body)
    part = s3.request("PUT", upload.path, f"partNumber=1&uploadId={upload.id}", source)
    assert part.text("ETag") == quoted_md5(body)


def test_an_object_that_somebody_has_replaced_is_gone(s3, bucket, overtaken):
    overtaken("/k")
    assert s3.request("DELETE", f"/{bucket}/k").status == 204
    assert s3.delete_many(bucket, [("k", "")]).texts("Key") == ["k"]
