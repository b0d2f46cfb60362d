"""objstore bucket against the endpoint. The results are checked with independently signed S3 requests."""

import hashlib
import http.client
import json
import re
import uuid
from contextlib import closing
from urllib.parse import urlsplit

import pytest

from tests.functional.everyday import Commands
from tests.s3.signing import Signer
from tests.support.s3 import signed_headers

pytestmark = pytest.mark.cluster


@pytest.fixture(scope="module")
def commands(endpoint):
    url, users = endpoint
    return Commands(url, *users["owner"])


@pytest.fixture(scope="module")
def s3(endpoint):
    """Sends an S3 request as a user, or anonymously for None, and returns the status and the body."""
    url, users = endpoint
    host = urlsplit(url).netloc

    def send(method, target, body=b"", *, user="owner"):
        headers = signed_headers(Signer(*users[user]), host, method, target, body) if user else {}
        with closing(http.client.HTTPConnection(host, timeout=60)) as connection:
            connection.request(method, target, body, headers)
            response = connection.getresponse()
            return response.status, response.read()

    return send


@pytest.fixture
def bucket(commands):
    name = f"bucket-{uuid.uuid4().hex}"
    assert commands.ok("bucket", "create", f"s3://{name}/").startswith(f"created the bucket {name}\n")
    yield name
    commands("bucket", "remove", name, "--force", "--yes")


def test_settings_apply_to_s3_clients(commands, s3, bucket):
    shown = json.loads(commands.ok("bucket", "create", bucket, "--quota", "1 KiB", "--versioning", "--json"))
    settings = {"quota": 1024, "versioning": "on", "public": "no", "encryption": "off", "website": None, "lock": "off"}
    assert shown == {"name": bucket, "objects": 0, "bytes": 0, "policy": "gold", "trash": None, **settings}
    assert bucket in [row["name"] for row in json.loads(commands.ok("bucket", "list", "--json"))]
    assert b"BucketAlreadyExists" in s3("PUT", f"/{bucket}", user="stranger")[1]
    assert b"<Status>Enabled<" in s3("GET", f"/{bucket}?versioning")[1]
    assert b"quota is 1024 bytes" in s3("PUT", f"/{bucket}/big", b"x" * 2000)[1]

    assert "quota       none\n" in commands.ok("bucket", "set", bucket, "--quota", "None", "--versioning", "OFF")
    assert b"<Status>Suspended<" in s3("GET", f"/{bucket}?versioning")[1]
    assert s3("PUT", f"/{bucket}/big", b"x" * 2000)[0] == 200


def test_the_default_encryption_is_set_and_removed(commands, s3, bucket):
    for value, shown in (("AES256", "on"), ("kms:alias/aws/s3", "kms:alias/aws/s3"), ("none", "off")):
        assert json.loads(commands.ok("bucket", "set", bucket, "--encryption", value, "--json"))["encryption"] == shown
        assert s3("GET", f"/{bucket}?encryption")[0] == (404 if shown == "off" else 200)
    assert "The key 'absent' does not exist" in str(commands("bucket", "set", bucket, "--encryption", "kms:absent"))


def test_website_is_set_redirected_and_removed(commands, s3, bucket):
    def website(*value):
        return json.loads(commands.ok("bucket", "set", bucket, "--json", "--website", *value))["website"]

    rules = "<RoutingRules><RoutingRule><Redirect><Protocol>https</Protocol></Redirect></RoutingRule></RoutingRules>"
    index = "<IndexDocument><Suffix>a</Suffix></IndexDocument>"
    s3("PUT", f"/{bucket}?website", f"<WebsiteConfiguration>{index}{rules}</WebsiteConfiguration>".encode())
    assert website().items() >= {"index": "index.html", "error": None, "rules": 1}.items()
    assert website(" home.html, 404.html").items() >= {"index": "home.html", "error": "404.html"}.items()
    assert f"website     http://{bucket}.s3-website.localhost:" in commands.ok("bucket", "show", bucket)
    assert website("https://example.org/").items() >= {"index": None, "redirect": "https://example.org"}.items()
    assert website("OFF") is None
    with pytest.raises(SystemExit):
        website("a/index.html")


def test_public_levels_replace_other_public_grants_and_keep_private_ones(commands, s3, bucket):
    private = {"Effect": "Allow", "Principal": {"AWS": "white"}, "Action": "s3:GetObject"}
    private["Resource"] = f"arn:aws:s3:::{bucket}/*"
    public = {**private, "Principal": "*", "Resource": f"arn:aws:s3:::{bucket}/open/*"}
    s3("PUT", f"/{bucket}?policy", json.dumps({"Version": "2012-10-17", "Statement": [private, public]}).encode())
    s3("PUT", f"/{bucket}/a", b"a")
    assert "public      custom" in commands.ok("bucket", "show", bucket)
    commands.ok("share", "add", bucket, "--public", "--yes", "--to", "black:member")
    for level, statuses in (("read", [200, 403, 403]), ("list", [200, 200, 403]), ("no", [403, 403, 403])):
        assert json.loads(commands.ok("bucket", "set", bucket, "--public", level, "--json"))["public"] == level
        requests = (("GET", f"/{bucket}/a"), ("GET", f"/{bucket}"), ("PUT", f"/{bucket}/b"))
        assert [s3(*request, user=None)[0] for request in requests] == statuses
    assert json.loads(s3("GET", f"/{bucket}?policy")[1])["Statement"] == [private]
    assert s3("GET", f"/{bucket}/a", user="member") == (200, b"a")


def test_public_no_reports_the_access_that_remains(commands, s3, bucket):
    assert f"{bucket}: objects" not in commands("bucket", "set", bucket, "--public", "no")[2]
    statement = {"Sid": "Office", "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject"}
    statement |= {"Resource": f"arn:aws:s3:::{bucket}/*", "Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}}
    s3("PUT", f"/{bucket}?policy", json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode())
    s3("PUT", f"/{bucket}/a", b"a")
    everyone = '<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="Group"><URI>'
    everyone += "http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee>"
    grant = f"<Grant>{everyone}<Permission>READ</Permission></Grant></AccessControlList>".encode()
    acl = s3("GET", f"/{bucket}/a?acl")[1].replace(b"</AccessControlList>", grant)
    assert s3("PUT", f"/{bucket}/a?acl", acl)[0] == 200
    commands.ok("temp-url", f"{bucket}/a", "--make-key")
    code, _, error = commands("bucket", "set", bucket, "--public", "no")
    assert code == 0 and s3("GET", f"/{bucket}/a", user=None)[0] == 200
    assert all(part in error for part in ("IgnorePublicAcls=true", "Office", "temporary URLs"))


def test_a_public_bucket_serves_large_files_but_not_their_segments(commands, s3, bucket, tmp_path):
    (tmp_path / "big").write_bytes(b"x" * 1_200_000)
    commands.ok("bucket", "set", bucket, "--public")
    commands.with_token().ok("cp", tmp_path / "big", f"objstore:{bucket}", "--segment-size", "1M")
    commands.ok("share", "add", f"{bucket}_segments", "--public", "--yes")  # As earlier releases did.
    for words in (["bucket", "set", bucket, "--public"], ["share", "add", bucket, "--public", "--yes"]):
        commands.ok(*words)
        assert s3("GET", f"/{bucket}/big", user=None) == (200, b"x" * 1_200_000)
        assert commands.ok("share", "list", f"{bucket}_segments") == "not shared\n"
    commands.ok("rm", f"{bucket}/big")


def test_remove_deletes_contents_only_when_forced_and_confirmed(commands, s3, bucket):
    commands.ok("bucket", "set", bucket, "--versioning", "on")
    for method, target in (("PUT", "a%20b%2B%01"), ("DELETE", "a%20b%2B%01"), ("POST", "open?uploads")):
        assert s3(method, f"/{bucket}/{target}")[0] in (200, 204)
    code, _, error = commands("bucket", "remove", bucket)
    assert code == 1 and f"objstore bucket remove {bucket} --force" in error
    assert commands("bucket", "remove", bucket, "--force")[0] == 2
    assert json.loads(commands.ok("bucket", "remove", bucket, "--force", "--yes", "--json"))["deleted"] == 2
    assert s3("HEAD", f"/{bucket}")[0] == 404


@pytest.mark.parametrize(
    ("words", "code", "message"),
    [
        (["create", "Not_A_Bucket"], 1, "is not a valid bucket name"),
        (["set", "absent", "--quota", "1G"], 1, "there is no bucket absent"),
        (["set", "absent"], 2, "needs one of --quota"),
        (["show"], 2, "needs the name of a bucket"),
        (["show", "absent", "--public"], 2, "--public applies only to"),
        (["list", "--account", "AUTH_white"], 2, "--account does not apply"),
    ],
)
def test_errors_name_their_cause(commands, words, code, message):
    found, _, error = commands("bucket", *words)
    assert found == code and message in error


def test_lock_protects_a_version_until_it_is_released(commands, s3, bucket):
    key = f"{bucket}/a b"
    assert s3("PUT", f"/{bucket}/a%20b", b"x")[0] == 200
    assert "no object lock" in commands("lock", key, "--hold", "on")[2]
    assert "lock        governance:30d\n" in commands.ok("bucket", "set", bucket, "--lock", " Governance:30 days")
    assert "cannot be disabled" in commands("bucket", "set", bucket, "--lock", "off")[2]
    assert commands.ok("lock", key) == "retention   none\nlegal hold  off\n"
    shown = json.loads(commands.ok("lock", key, "--governance", "2140-01-31", "--hold", "ON", "--json"))
    assert shown == {"mode": "governance", "retain_until": "2140-01-31T00:00:00Z", "legal_hold": True}
    assert "legal hold" in commands("bucket", "remove", bucket, "--force", "--yes")[2]
    assert "can only be extended" in commands("lock", key, "--version-id", "null", "--clear")[2]
    commands.ok("lock", key, "--version-id", "null", "--clear", "--bypass", "--hold", "off")
    commands.ok("bucket", "remove", bucket, "--force", "--yes")


@pytest.fixture
def partly_protected(commands, s3, bucket, tmp_path):
    """A bucket with 25 objects, of which a policy keeps the 15 in keep/. One of each kind has three segments."""
    for folder, count in ("keep", 15), ("other", 10):
        (tmp_path / folder).mkdir()
        for number in range(count):
            (tmp_path / folder / str(number)).write_bytes(b"x" * (1 if number else 2_200_000))
    assert commands.with_token().copied("-r", tmp_path, f"objstore:{bucket}", "--segment-size", "1M")["copied"] == 25
    actions = ["s3:PutObject", "s3:DeleteObject", "s3:DeleteObjectVersion"]
    deny = {"Effect": "Deny", "Principal": "*", "Action": actions, "Resource": f"arn:aws:s3:::{bucket}/keep/*"}
    assert s3("PUT", f"/{bucket}?policy", json.dumps({"Version": "2012-10-17", "Statement": [deny]}).encode())[0] < 300
    yield bucket
    s3("DELETE", f"/{bucket}?policy")
    commands("rm", "-r", "--yes", bucket)


def test_a_recursive_deletion_that_would_be_refused_deletes_nothing(commands, s3, partly_protected):
    for words in (("rm", "-r"), ("bucket", "remove", "--force")):
        code, _, error = commands(*words, "--yes", partly_protected)
        assert code == 1 and "Nothing was deleted, because 'keep/0' cannot be deleted" in error
        assert "s3:DeleteObject" in error
    assert s3("GET", f"/{partly_protected}")[-1].count(b"<Key>") == 25


def test_rm_counts_objects_and_neither_requests_nor_segments(commands, partly_protected):
    code, output, _ = commands("rm", "-r", "--yes", f"{partly_protected}/keep", f"{partly_protected}/other")
    assert (code, output) == (1, "0 deleted, 1 failed\n")
    assert commands("rm", "-r", "--yes", f"{partly_protected}/other")[:2] == (0, "10 deleted\n")


def test_rm_deletes_a_multipart_object_without_reading_it(commands, s3, bucket):
    upload = re.search(rb"<UploadId>(.*?)<", s3("POST", f"/{bucket}/parts?uploads")[-1])[1].decode()
    assert s3("PUT", f"/{bucket}/parts?partNumber=1&uploadId={upload}", b"part")[0] == 200
    part = f"<Part><PartNumber>1</PartNumber><ETag>{hashlib.md5(b'part').hexdigest()}</ETag></Part>"
    document = f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode()
    assert s3("POST", f"/{bucket}/parts?uploadId={upload}", document)[0] == 200
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    assert s3("PUT", f"/{bucket}?policy", json.dumps({"Version": "2012-10-17", "Statement": [deny]}).encode())[0] < 300
    assert commands("rm", "-r", "--yes", bucket)[:2] == (0, "1 deleted\n")


def test_rm_leaves_a_bucket_with_a_trash_as_it_is(commands, s3, bucket):
    commands.ok("bucket", "set", bucket, "--trash", "7d")
    assert s3("PUT", f"/{bucket}/o")[0] == 200
    code, _, error = commands("rm", "-r", "--yes", bucket)
    assert code == 1 and "its trash would keep" in error and f"objstore bucket remove {bucket} --force" in error
    assert s3("GET", f"/{bucket}/o")[0] == 200


def test_rm_continues_after_an_object_that_is_refused(commands, partly_protected):
    names = [f"{partly_protected}/{name}" for name in ("other/0", "keep/1", "other/1", "keep/0")]
    assert commands("rm", *names)[:2] == (1, "2 deleted, 2 failed\n")


def test_cp_counts_each_object(commands, partly_protected, tmp_path):
    code, output, _ = commands("cp", "-r", "--force", tmp_path, f"objstore:{partly_protected}")
    assert code == 1 and output.startswith("10 copied") and output.endswith(", 15 failed\n")
