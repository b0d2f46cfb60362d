"""Temporary credentials: who can obtain them, what they allow, and how a session policy restricts them."""

import json
import time
import zlib
from base64 import b64encode
from dataclasses import replace
from urllib.parse import urlencode

import pytest

from tests.s3.client import with_parameters
from tests.s3.differences import minio_differs
from tests.s3.signing import UNSIGNED

pytestmark = pytest.mark.cluster

PART = b"x" * (5 << 20)


def sts(client, action, **parameters):
    """The answer, as {element: text}."""
    body = urlencode({"Action": action, "Version": "2011-06-15", **parameters}).encode()
    asking = replace(client, signer=replace(client.signer, service="sts"))
    answer = asking.ask("POST", "/", body, {"content-type": "application/x-www-form-urlencoded"})
    return answer.status, {each.tag: each.text for each in answer.xml.iter()}


def temporary(client, action="GetSessionToken", **parameters):
    """The client with temporary keys."""
    status, found = sts(client, action, **parameters)
    assert status == 200, found
    signer = replace(
        client.signer, access=found["AccessKeyId"], secret=found["SecretAccessKey"], token=found["SessionToken"]
    )
    return replace(client, signer=signer)


@pytest.fixture(scope="module")
def limited(main, is_minio):
    """limited(statement): main with keys that may do this and nothing else."""
    # MinIO has no GetCallerIdentity, needs no role, and takes only ARNs as resources.
    role = "" if is_minio else sts(main, "GetCallerIdentity")[1]["Arn"].replace(":user/", ":role/")
    everything = "arn:aws:s3:::*" if is_minio else "*"

    def limited(**statement):
        said = {"Effect": "Allow", "Resource": everything} | statement
        policy = json.dumps({"Version": "2012-10-17", "Statement": [said]})
        return temporary(main, "AssumeRole", RoleArn=role, RoleSessionName="suite", Policy=policy)

    return limited


def test_they_do_what_the_user_may(main, alt, nobody, key, bucket):
    client = temporary(main)
    assert client.put(key, b"x").status == 200 and client.get(key).body == b"x"
    assert nobody.send("GET", client.url("GET", key)).body == b"x"
    assert bucket[1:] in client.get("/").texts("Buckets/Bucket/Name")
    assert temporary(alt).get(key).status == 403


@minio_differs("400 == 200", "MinIO has no GetSessionToken. AWS's STS has it.")
def test_a_url_without_its_token_or_with_another(main, nobody, key):
    main.put(key, b"x")
    client = temporary(main)
    url = client.url("GET", key)
    token = f"&{urlencode({'X-Amz-Security-Token': client.signer.token})}"
    assert token in url
    assert nobody.send("GET", url.replace(token, "")).code == "InvalidAccessKeyId"
    assert nobody.send("GET", url.replace(token, token + "A")).code == "InvalidToken"
    assert nobody.send("GET", url, headers={"x-amz-security-token": client.signer.token}).code == "AccessDenied"


@minio_differs("InvalidTokenId", "MinIO has its own code, InvalidTokenId. AWS's list of errors has InvalidToken (400).")
def test_a_header_that_nobody_signed_is_no_token(main, key):
    headers = main.sent_headers("GET", b"")
    headers |= main.signer.header("GET", key, headers, UNSIGNED, time.time())
    assert main.send("GET", key, headers=headers | {"x-amz-security-token": "token"}).code == "InvalidToken"
    token = temporary(main).signer.token
    assert main.send("GET", key, headers=headers | {"x-amz-security-token": token}).code == "InvalidToken"


def test_an_empty_token_does_not_replace_that_of_temporary_keys(main, bucket):
    session = temporary(main, "AssumeRole", RoleArn="arn:xxx:xxx:xxx:xxxx", RoleSessionName="job")
    assert session.get(bucket).status == 200
    assert session.get(bucket, {"x-amz-security-token": ""}).status in (400, 403)


def upload(client, path, key="parts"):
    """A whole upload of two parts: the last status."""
    begun = client.ask("POST", f"{path}/{key}?uploads")
    if begun.status != 200:
        return begun.status
    target = with_parameters(f"{path}/{key}", {"uploadId": begun.xml.findtext("UploadId")})
    tags = [
        client.put(f"{target}&partNumber={number}", body).headers["etag"] for number, body in ((1, PART), (2, b"y"))
    ]
    parts = "".join(f"<Part><PartNumber>{at + 1}</PartNumber><ETag>{tag}</ETag></Part>" for at, tag in enumerate(tags))
    return client.ask("POST", target, f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()).status


def copy(client, path):
    return client.put(f"{path}/copy", headers={"x-amz-copy-source": f"{path}/a"}).status


def delete_many(client, path):
    """A refusal stands in the document."""
    body = b"<Delete><Object><Key>none</Key></Object></Delete>"
    crc32 = b64encode(zlib.crc32(body).to_bytes(4, "big")).decode()
    answer = client.ask("POST", f"{path}?delete", body, {"x-amz-checksum-crc32": crc32})
    return 403 if "AccessDenied" in answer.texts("Error/Code") else answer.status


def plain(method, rest, body=b""):
    return lambda client, path: client.ask(method, path + rest, body).status


TAGS = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
ENABLED = b"<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>"
USES = {
    "GET": ("s3:GetObject", plain("GET", "/a")),
    "HEAD": ("s3:GetObject", plain("HEAD", "/a")),
    "GET of parts": ("s3:GetObject", plain("GET", "/joined")),
    "PUT": ("s3:PutObject", plain("PUT", "/new", b"x")),
    "COPY": (["s3:GetObject", "s3:PutObject"], copy),
    "an upload in parts": ("s3:PutObject", upload),
    "DELETE": ("s3:DeleteObject", plain("DELETE", "/none")),
    "DELETE of many": ("s3:DeleteObject", delete_many),
    "a listing": ("s3:ListBucket", plain("GET", "?list-type=2")),
    "HEAD of the bucket": ("s3:ListBucket", plain("HEAD", "")),
    "versions": ("s3:ListBucketVersions", plain("GET", "?versions")),
    "uploads": ("s3:ListBucketMultipartUploads", plain("GET", "?uploads")),
    "a version": ("s3:GetObjectVersion", plain("GET", "/a?versionId=null")),
    "DELETE of a version": ("s3:DeleteObjectVersion", plain("DELETE", "/none?versionId=null")),
    "attributes": (["s3:GetObjectAttributes", "s3:GetObject"], lambda client, path: attributes(client, path)),
    "an object's ACL": ("s3:GetObjectAcl", plain("GET", "/a?acl")),
    "an object's tags": ("s3:GetObjectTagging", plain("GET", "/a?tagging")),
    "tagging an object": ("s3:PutObjectTagging", plain("PUT", "/a?tagging", TAGS)),
    "a bucket's place": ("s3:GetBucketLocation", plain("GET", "?location")),
    "a bucket's ACL": ("s3:GetBucketAcl", plain("GET", "?acl")),
    "versioning a bucket": ("s3:PutBucketVersioning", plain("PUT", "?versioning", ENABLED)),
    "deleting CORS rules": ("s3:PutBucketCORS", plain("DELETE", "?cors")),
    "the list of buckets": ("s3:ListAllMyBuckets", lambda client, path: client.get("/").status),
}


def attributes(client, path):
    return client.get(f"{path}/a?attributes", {"x-amz-object-attributes": "ETag"}).status


@pytest.fixture(scope="module")
def filled(main, bucket):
    main.put(f"{bucket}/a", b"x")
    assert upload(main, bucket, "joined") == 200
    return bucket


@pytest.mark.sampled
@pytest.mark.parametrize(("action", "use"), USES.values(), ids=USES)
@minio_differs("400 == 200", "MinIO refuses a session policy with NotAction. IAM's policy language has that element.")
@minio_differs(
    "403 in",
    "MinIO needs a further action for this, and the API reference also names s3:DeleteObject. We require an Allow "
    "only for s3:DeleteObjectVersion, so that existing policies keep working.",
    cases="^DELETE of a version$",
)
def test_a_policy_says_all_that_they_may_do(limited, filled, action, use):
    assert use(limited(Action=action), filled) in (200, 204)
    assert use(limited(NotAction=action), filled) == 403


def test_who_may_only_write_copies_nothing(limited, main, filled):
    """CVE-2026-39360: the source of a part was read without checking the caller's permissions."""
    client, source = limited(Action="s3:PutObject"), {"x-amz-copy-source": f"{filled}/a"}
    assert client.put(f"{filled}/copied", headers=source).status == 403
    begun = client.ask("POST", f"{filled}/copied?uploads").xml.findtext("UploadId")
    assert client.put(f"{filled}/copied?partNumber=1&uploadId={begun}", headers=source).status == 403
    assert main.delete(f"{filled}/copied?uploadId={begun}").status == 204
    assert main.get(f"{filled}/copied").status == 404


def test_a_policy_about_some_keys(limited, filled):
    """The credentials are restricted to one user's own folder."""
    client = limited(Action="s3:*", Resource=f"arn:aws:s3:::{filled[1:]}/home/*")
    assert client.put(f"{filled}/home/a", b"x").status == client.get(f"{filled}/home/a").status == 200
    for method, target in (("GET", "/a"), ("PUT", "/b"), ("GET", "?prefix=home/"), ("DELETE", ""), ("PUT", "")):
        assert client.ask(method, filled + target).status == 403
