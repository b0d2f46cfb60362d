"""Bucket policies: the effect of each action, principal, resource and condition, and invalid policies."""

import hashlib
import json
from base64 import b64encode

import pytest

from tests.s3.differences import minio_differs

pytestmark = pytest.mark.cluster


def arns(bucket, *rest):
    return [f"arn:aws:s3:::{bucket[1:]}{each}" for each in rest or ("", "/*")]


def policy(bucket, *statements):
    base = {"Effect": "Allow", "Principal": {"AWS": "*"}, "Resource": arns(bucket)}
    return json.dumps({"Version": "2012-10-17", "Statement": [base | each for each in statements]}).encode()


@pytest.fixture(scope="module")
def holding(main, bucket):
    """A bucket with objects, and no policy when a test begins."""
    for key in ("a/1", "a/2", "b"):
        main.put(f"{bucket}/{key}", key.encode())
    return bucket


@pytest.fixture
def path(main, holding):
    yield holding
    assert main.delete(f"{holding}?policy").status == 204


REQUESTS = {
    "s3:GetObject": ("GET", "/b", 200),
    "s3:PutObject": ("PUT", "/new", 200),
    "s3:DeleteObject": ("DELETE", "/new", 204),
    "s3:ListBucket": ("GET", "", 200),
    "s3:GetBucketAcl": ("GET", "?acl", 200),
    "s3:GetObjectAcl": ("GET", "/b?acl", 200),
    "s3:GetBucketLocation": ("GET", "?location", 200),
    "s3:GetBucketPolicyStatus": ("GET", "?policyStatus", 200),
    "s3:GetBucketPublicAccessBlock": ("GET", "?publicAccessBlock", 404),
    "s3:GetBucketOwnershipControls": ("GET", "?ownershipControls", 404),
    "s3:GetBucketCORS": ("GET", "?cors", 404),
}


@pytest.mark.sampled
@pytest.mark.parametrize("action", REQUESTS)
def test_an_action_that_is_allowed(main, alt, path, action):
    method, rest, expected = REQUESTS[action]
    assert alt.ask(method, path + rest).status == 403
    is_of_objects = "Object" in action
    main.put(f"{path}?policy", policy(path, {"Action": action, "Resource": arns(path, "/*" if is_of_objects else "")}))
    assert alt.ask(method, path + rest).status == expected
    others = [each for name, each in REQUESTS.items() if name != action]
    assert {alt.ask(method, path + rest).status for method, rest, _ in others} == {403}


@pytest.mark.sampled
@pytest.mark.parametrize("action", REQUESTS)
def test_an_action_that_is_denied(main, alt, path, action):
    method, rest, expected = REQUESTS[action]
    allow = {"Action": "s3:*"}
    main.put(f"{path}?policy", policy(path, allow))
    assert alt.ask(method, path + rest).status == expected
    main.put(f"{path}?policy", policy(path, allow, {"Effect": "Deny", "Action": action}))
    assert alt.ask(method, path + rest).status == main.ask(method, path + rest).status == 403


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("resource", "allowed"),
    [("/*", ["a/1", "a/2", "b"]), ("/a/*", ["a/1", "a/2"]), ("/?/1", ["a/1"]), ("/b", ["b"]), ("/A/*", [])],
)
def test_resources(main, alt, path, resource, allowed):
    main.put(f"{path}?policy", policy(path, {"Action": "s3:GetObject", "Resource": arns(path, resource)}))
    assert [key for key in ("a/1", "a/2", "b") if alt.get(f"{path}/{key}").status == 200] == allowed


CONDITIONS = {
    "a prefix": ({"StringEquals": {"s3:prefix": "a/"}}, "?prefix=a%2F", "?prefix=b"),
    "a prefix by pattern": ({"StringLike": {"s3:prefix": ["a*", "c*"]}}, "?prefix=a%2F1", "?prefix=b"),
    "any but one": ({"StringNotEquals": {"s3:prefix": "b"}}, "?prefix=a", "?prefix=b"),
    "a prefix at all": ({"Null": {"s3:prefix": "false"}}, "?prefix=a", ""),
    "a delimiter": ({"StringEquals": {"s3:delimiter": "/"}}, "?delimiter=%2F", "?delimiter=a"),
    "short pages": ({"NumericLessThanEquals": {"s3:max-keys": "10"}}, "?max-keys=10", "?max-keys=11"),
    "two at once": (
        {"StringEquals": {"s3:prefix": "a/"}, "NumericEquals": {"s3:max-keys": "1"}},
        "?prefix=a%2F&max-keys=1",
        "?prefix=a%2F",
    ),
}


@pytest.mark.sampled
@pytest.mark.parametrize(("condition", "good", "bad"), CONDITIONS.values(), ids=CONDITIONS)
def test_conditions_of_listings(main, alt, path, condition, good, bad):
    statement = {"Action": "s3:ListBucket", "Resource": arns(path, ""), "Condition": condition}
    assert main.put(f"{path}?policy", policy(path, statement)).status == 204
    assert [alt.get(path + query).status for query in (good, bad)] == [200, 403]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("condition", "is_met"),
    [
        ({"IpAddress": {"aws:SourceIp": ["0.0.0.0/0", "::/0"]}}, True),
        ({"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}, False),
        ({"NotIpAddress": {"aws:SourceIp": "192.0.2.0/24"}}, True),
        ({"DateGreaterThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z"}}, True),
        ({"DateLessThan": {"aws:CurrentTime": "2020-01-01T00:00:00Z"}}, False),
        ({"StringLike": {"aws:UserAgent": "suite/*"}}, True),
        ({"StringLike": {"aws:UserAgent": "other/*"}}, False),
        ({"StringEquals": {"s3:authType": "REST-HEADER"}}, True),
        ({"StringEquals": {"s3:authType": "REST-QUERY-STRING"}}, False),
        ({"StringEquals": {"s3:signatureversion": "AWS4-HMAC-SHA256"}}, True),
        ({"StringEqualsIfExists": {"aws:Referer": "http://example.com/"}}, True),
        ({"StringEquals": {"aws:Referer": "http://example.com/"}}, False),
    ],
    ids=str,
)
def test_conditions_of_requests(main, alt, path, condition, is_met):
    main.put(f"{path}?policy", policy(path, {"Action": "s3:GetObject", "Condition": condition}))
    answer = alt.get(f"{path}/b", {"User-Agent": "suite/1", "X-Forwarded-For": "192.0.2.1"})
    assert answer.status == (200 if is_met else 403)


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("condition", "headers", "is_met"),
    [
        ({"StringEquals": {"s3:x-amz-acl": "private"}}, {"x-amz-acl": "private"}, True),
        ({"StringEquals": {"s3:x-amz-acl": "private"}}, {}, False),
        ({"StringNotEquals": {"s3:x-amz-acl": "public-read"}}, {}, True),
        ({"StringEquals": {"s3:x-amz-storage-class": "STANDARD"}}, {"x-amz-storage-class": "STANDARD"}, True),
        ({"Null": {"s3:x-amz-server-side-encryption": "false"}}, {}, False),
    ],
    ids=str,
)
def test_conditions_of_writes(main, alt, path, condition, headers, is_met):
    allow = {"Action": ["s3:PutObject", "s3:PutObjectAcl"], "Condition": condition}
    main.put(f"{path}?policy", policy(path, allow))
    assert alt.put(f"{path}/new", b"x", headers).status == (200 if is_met else 403)


@minio_differs(
    "Differing items",
    "MinIO returns an equivalent policy with every value as a list. We return the text that was stored, so that "
    "tools see no change.",
)
def test_a_policy_is_set_read_replaced_and_removed(main, path):
    assert main.get(f"{path}?policy").code == "NoSuchBucketPolicy"
    for action in ("s3:GetObject", "s3:ListBucket"):
        text = policy(path, {"Action": action})
        assert main.put(f"{path}?policy", text).status == 204
        assert json.loads(main.get(f"{path}?policy").body) == json.loads(text)
    assert main.delete(f"{path}?policy").status == 204
    assert main.get(f"{path}?policy").code == "NoSuchBucketPolicy"


WRONG = {
    "no JSON": lambda path: b"policy",
    "nothing": lambda path: b"{}",
    "another bucket": lambda path: policy("/somebody-elses", {"Action": "s3:GetObject"}),
    "an action that there is not": lambda path: policy(path, {"Action": "s3:Read"}),
    "an effect that is none": lambda path: policy(path, {"Action": "s3:GetObject", "Effect": "Perhaps"}),
    "an operator that is none": lambda path: policy(path, {"Action": "s3:*", "Condition": {"Is": {"s3:prefix": "a"}}}),
    "too long": lambda path: policy(path, {"Action": "s3:GetObject", "Sid": "a" * 20_480}),
}


@pytest.mark.parametrize("made", WRONG.values(), ids=WRONG)
@minio_differs(
    "PolicyTooLarge",
    "MinIO refuses it too, with PolicyTooLarge. The service model's list of errors has no such code.",
    cases="too long",
)
@minio_differs(
    "assert '' ==",
    "MinIO accepts an unknown action. We refuse it, so that a misspelled Deny is never void.",
    cases="an action that there is not",
)
def test_what_is_no_policy(main, path, made):
    assert main.put(f"{path}?policy", made(path)).code == "MalformedPolicy"
    assert main.get(f"{path}?policy").code == "NoSuchBucketPolicy"


@pytest.mark.parametrize(
    ("principal", "expected"), [("*", "true"), ({"AWS": "arn:aws:iam::123456789012:root"}, "false")]
)
@minio_differs(
    "FALSE",
    "MinIO writes FALSE, even for a policy that lets everybody read. IsPublic is a boolean, which botocore reads in "
    "lower case only.",
)
def test_whether_a_policy_is_public(main, path, principal, expected):
    answer = main.put(f"{path}?policy", policy(path, {"Action": "s3:GetObject", "Principal": principal}))
    if answer.code == "MalformedPolicy":
        pytest.skip("the endpoint knows its accounts, and has none of this number")
    assert main.get(f"{path}?policyStatus").texts("IsPublic") == [expected]


def test_nobody_else_touches_the_policy(main, alt, nobody, path):
    main.put(f"{path}?policy", policy(path, {"Action": "s3:GetObject"}))
    for client in (alt, nobody):
        assert client.get(f"{path}?policy").status == client.delete(f"{path}?policy").status == 403
        assert client.put(f"{path}?policy", policy(path, {"Action": "s3:*"})).status == 403
    assert nobody.get(f"{path}/b").body == b"b"


def test_whoever_may_only_write_can_write_in_parts(main, alt, path):
    allow = {"Action": ["s3:PutObject", "s3:AbortMultipartUpload"]}
    assert main.put(f"{path}?policy", policy(path, allow)).status == 204
    upload = alt.ask("POST", f"{path}/parts?uploads").texts("UploadId")[0]
    target = f"{path}/parts?uploadId={upload}"
    etag = alt.put(f"{target}&partNumber=1", b"x").headers["etag"]
    part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
    answer = alt.ask("POST", target, f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode())
    assert answer.status == 200, answer
    assert (alt.get(f"{path}/parts").status, main.get(f"{path}/parts").body) == (403, b"x")
    given_up = alt.ask("POST", f"{path}/parts?uploads").texts("UploadId")[0]
    assert alt.delete(f"{path}/parts?uploadId={given_up}").status == 204


@pytest.mark.parametrize("grantee", ["id={}", 'id="{}"'])
def test_granting_the_bucket_owner_full_control_needs_only_the_permission_to_write(main, alt, path, grantee):
    owner = grantee.format(*main.get("/").texts("Owner/ID"))
    writer = grantee.format(*alt.get("/").texts("Owner/ID"))
    target, header = f"{path}/delivered", "x-amz-grant-full-control"
    allow = {"Action": "s3:PutObject", "Condition": {"StringLike": {f"s3:{header}": "id=*"}}}
    assert main.put(f"{path}?policy", policy(path, allow)).status == 204
    assert alt.put(target, b"x", {header: owner}).status == 200
    assert main.get(f"{target}?acl").texts("AccessControlList/Grant/Grantee/ID") == main.get("/").texts("Owner/ID")
    for wider in ({header: writer}, {header: f"{owner},{writer}"}, {header: owner, "x-amz-grant-read": writer}):
        assert alt.put(target, b"y", wider).code == "AccessDenied"
    deny = {"Effect": "Deny", "Action": "s3:PutObjectAcl"}
    assert main.put(f"{path}?policy", policy(path, allow, deny)).status == 204
    assert alt.put(target, b"y", {header: owner}).code == "AccessDenied"


def test_whoever_may_only_write_can_write_on_a_condition(main, alt, path):
    main.put(f"{path}?policy", policy(path, {"Action": "s3:PutObject"}))
    assert alt.put(f"{path}/once", b"x", {"If-None-Match": "*"}).status == 200
    assert alt.put(f"{path}/once", b"y", {"If-None-Match": "*"}).status == 412
    assert main.get(f"{path}/once").body == b"x"


def test_of_many_keys_each_needs_the_right(main, alt, path):
    for key in ("gone/1", "stays/1"):
        main.put(f"{path}/{key}", b"x")
    main.put(f"{path}?policy", policy(path, {"Action": "s3:DeleteObject", "Resource": arns(path, "/gone/*")}))
    listed = "".join(f"<Object><Key>{key}</Key></Object>" for key in ("gone/1", "stays/1"))
    body = f"<Delete>{listed}</Delete>".encode()
    md5 = b64encode(hashlib.md5(body).digest()).decode()
    answer = alt.ask("POST", f"{path}?delete", body, {"Content-MD5": md5})
    assert (answer.texts("Deleted/Key"), answer.texts("Error/Key")) == (["gone/1"], ["stays/1"])
    assert answer.texts("Error/Code") == ["AccessDenied"]


def test_the_source_of_a_copy_has_to_be_readable(main, alt, path):
    main.put(f"{path}?policy", policy(path, {"Action": "s3:PutObject"}))
    source = {"x-amz-copy-source": f"{path}/b"}
    assert alt.put(f"{path}/copy", b"", source).status == 403
    upload = alt.ask("POST", f"{path}/copy?uploads").texts("UploadId")[0]
    assert alt.put(f"{path}/copy?uploadId={upload}&partNumber=1", b"", source).status == 403
    assert alt.put(f"{path}/b", b"", {**source, "x-amz-metadata-directive": "REPLACE"}).status == 403
