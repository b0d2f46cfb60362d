"""A response that begins before its write has ended has the headers of an ordinary response."""

from base64 import b64encode
from functools import partial
from hashlib import md5

import pytest

from objstore.http.wsgi.subrequest import call
from objstore.proxy.s3.heartbeat import with_heartbeat
from objstore.runtime import green
from tests.support.encryption import encrypting
from tests.support.lifecycle import configuration, expire, rule, tag
from tests.support.pipeline import make_environ
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import ACCOUNT, Upload, wanted

SHOWN = ("x-amz-version-id", "x-amz-server-side-encryption", "x-amz-expiration")
TAGGED = {"x-amz-tagging": "kind=log"}
VERSION_PUT = "PUT", "/k"


@pytest.fixture
def s3(nodes):
    return S3Site(nodes.proxy(), inside=encrypting)


@pytest.fixture
def bucket(s3):
    name, body = s3.bucket(), configuration(rule(expire(3), tag("kind", "log")))
    s3.swift.post(f"{ACCOUNT}/{name}", {"x-versions-enabled": "true"})
    checksum = {"content-md5": b64encode(md5(body).digest()).decode()}
    assert s3.request("PUT", f"/{name}", "lifecycle", checksum, body).status == 200
    return name


@pytest.fixture
def slowly(s3, monkeypatch):
    """Returns a function that sends a request, and stalls it at a subrequest until its response has begun."""

    def send(method, path, query, headers, body, stalls_at, meanwhile=lambda: None):
        stalled, resumed = green.Future(), green.Future()

        def stall(environ):
            if (
                not stalled.is_set
                and environ["REQUEST_METHOD"] == stalls_at[0]
                and stalls_at[1] in environ["PATH_INFO"]
            ):
                stalled.set()
                resumed.wait(120)

        wait = green.Future.wait
        with monkeypatch.context() as patch:
            # The heartbeat's interval ends when the work has stalled.
            interval_s = with_heartbeat.__defaults__[0] + 0.125
            patch.setattr(with_heartbeat, "__defaults__", (interval_s,))

            def shortened(future, timeout_s=None):
                if timeout_s != interval_s:
                    return wait(future, timeout_s)
                wait(stalled, 120)
                raise green.TimedOut

            patch.setattr(green.Future, "wait", shortened)
            s3.swift.faults.append(stall)
            response = call(s3.swift.app, make_environ(method, path, query, headers, body, **{"test.is_s3": True}))
        meanwhile()
        resumed.set()
        return response.headers, response.read(65536)

    return send


def shown(headers):
    return {name: headers[name] for name in SHOWN}


@pytest.mark.long
@pytest.mark.parametrize("stalls_at", [VERSION_PUT, ("DELETE", "\0open\0"), ("GET", "\0uploads\0")], ids=str)
def test_a_slow_completion_reports_its_object(s3, bucket, slowly, stalls_at):
    upload = Upload(s3, bucket, headers=TAGGED | {"x-amz-server-side-encryption": "AES256"})
    upload.put(1, b"xxxx")
    headers, body = slowly("POST", upload.path, f"uploadId={upload.id}", {}, wanted(upload.parts), stalls_at)
    assert b"<CompleteMultipartUploadResult" in body
    expected = shown(s3("HEAD", bucket, "k").headers)
    if stalls_at[0] == "GET":
        del expected["x-amz-expiration"]  # The size is not known yet.
    assert {name: headers[name] for name in SHOWN if name in headers} == expected


@pytest.mark.parametrize("stalls_at", [("GET", "/source"), VERSION_PUT], ids=str)
def test_a_slow_copy_reports_its_object_and_its_source(s3, bucket, slowly, stalls_at):
    source = s3("PUT", bucket, "source", headers=TAGGED, body=b"x").headers["x-amz-version-id"]
    copying = {"x-amz-copy-source": f"{bucket}/source", "content-length": "0"}
    headers, body = slowly("PUT", f"/{bucket}/k", "", copying, b"", stalls_at)
    assert b"<CopyObjectResult" in body and headers["x-amz-copy-source-version-id"] == source
    assert shown(headers) == shown(s3("HEAD", bucket, "k").headers)


def test_a_slow_copy_of_a_part_reports_its_encryption_and_its_source(s3, bucket, slowly):
    source = s3("PUT", bucket, "source", body=b"x").headers["x-amz-version-id"]
    upload = Upload(s3, bucket)
    copying = {"x-amz-copy-source": f"{bucket}/source", "content-length": "0"}
    headers, body = slowly("PUT", upload.path, f"partNumber=1&uploadId={upload.id}", copying, b"", ("PUT", "\0part"))
    assert b"<CopyPartResult" in body
    assert (headers["x-amz-copy-source-version-id"], headers["x-amz-server-side-encryption"]) == (source, "AES256")


def test_a_version_id_that_turns_out_wrong_is_followed_by_an_error(s3, bucket, slowly):
    upload = Upload(s3, bucket)
    upload.put(1, b"xxxx")
    overwrite, query = partial(s3, "PUT", bucket, "k", body=b"other"), f"uploadId={upload.id}"
    _, body = slowly("POST", upload.path, query, {}, wanted(upload.parts), ("GET", "\0uploads\0"), overwrite)
    assert b"<Code>InternalError</Code>" in body
    version = upload.complete().headers["x-amz-version-id"]
    assert s3("GET", bucket, "k", query={"versionId": version}).body == b"xxxx"
