"""Lifecycle rules: storing them, their validation and permissions, and the headers that announce their effects."""

import hashlib
import json
import uuid
from base64 import b64encode
from datetime import timedelta
from email.utils import format_datetime, parsedate_to_datetime
from xml.etree.ElementTree import canonicalize, tostring

import pytest

from tests.s3.differences import minio_differs
from tests.support.lifecycle import LONE_MARKERS, abort, configuration, expire, expire_on, noncurrent, prefix, rule, tag

pytestmark = pytest.mark.cluster

SIZE = "<ObjectSizeGreaterThan>3</ObjectSizeGreaterThan>"
TRANSITION = "<Transition><Days>30</Days><StorageClass>GLACIER</StorageClass></Transition>"


def put_rules(client, bucket, *rules):
    body = configuration(*rules)
    digest = b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
    return client.put(f"{bucket}?lifecycle", body, {"content-md5": digest})


def elements(text):
    """Returns the parts of an XML text in an order that does not depend on the server."""
    return sorted(canonicalize(text).replace("><", ">\n<").splitlines())


VALID = {
    "prefix": rule(expire(30), prefix("logs/"), "a"),
    "and": rule(expire(1), f"<And>{prefix('a &amp; é')}{tag('k', 'v')}{tag('l', 'w')}{SIZE}</And>", "a"),
    "versions": rule(LONE_MARKERS + noncurrent(7, kept=3), prefix("p"), "a", "Disabled"),
    "old form": f"<Rule><ID>a</ID>{prefix('p')}<Status>Enabled</Status>{expire(1)}</Rule>",
}


@pytest.mark.parametrize("written", VALID.values(), ids=VALID)
def test_a_rule_is_returned_as_it_was_written(main, bucket, written):
    assert put_rules(main, bucket, written).status == 200
    (found,) = main.get(f"{bucket}?lifecycle").xml.findall("Rule")
    assert elements(tostring(found, encoding="unicode")) == elements(written)


def test_a_bucket_holds_1000_rules_until_they_are_deleted(main, bucket):
    ids = [str(uuid.uuid4()) for _ in range(1000)]
    assert put_rules(main, bucket, *[rule(expire(9), prefix(uuid.uuid4()), each) for each in ids]).status == 200
    assert main.get(f"{bucket}?lifecycle").texts("Rule/ID") == ids
    assert [main.delete(f"{bucket}?lifecycle").status for _ in range(2)] == [204, 204]
    assert main.get(f"{bucket}?lifecycle").code == "NoSuchLifecycleConfiguration"


INVALID = {
    "no rule": ([], "MalformedXML"),
    "1001 rules": ([rule(expire(1))] * 1001, "InvalidRequest"),
    "same id": ([rule(expire(1), rule_id="a")] * 2, "InvalidArgument"),
    "status": ([rule(expire(1), status="enabled")], "MalformedXML"),
    "no action": ([rule("")], "InvalidRequest"),
    "0 days": ([rule(expire(0))], "InvalidArgument"),
    "1.5 days": ([rule(expire(1.5))], "MalformedXML"),
    "noon": ([rule(expire_on("2030-01-01T12:00:00Z"))], "InvalidArgument"),
    "days and date": ([rule("<Expiration><Days>1</Days><Date>2030-01-01</Date></Expiration>")], "MalformedXML"),
    "two conditions": ([rule(expire(1), prefix("a") + SIZE)], "MalformedXML"),
    "unknown condition": ([rule(expire(1), "<Suffix>.log</Suffix>")], "MalformedXML"),
    "prefix as text": ([rule(expire(1), "logs/")], "MalformedXML"),
    "markers by tag": ([rule(LONE_MARKERS, tag("a", "b"))], "InvalidRequest"),
    "uploads by size": ([rule(abort(1), SIZE)], "InvalidRequest"),
    "keep 101": ([rule(noncurrent(1, kept=101))], "InvalidArgument"),
    "transition": ([rule(expire(90) + TRANSITION)], "InvalidStorageClass"),
    "unclosed": (["<Rule>"], "MalformedXML"),
}


@pytest.mark.sampled
@pytest.mark.parametrize(("rules", "code"), INVALID.values(), ids=INVALID)
@minio_differs(
    "'(Invalid(Argument|StorageClass)|InternalError)' ==",
    "MinIO has other codes. AWS's list of errors has MalformedXML for a document that does not match the schema.",
    cases="no rule|1001|status|no action|1.5|days and date|two conditions|unknown condition|by size",
)
@minio_differs("'' ==", "MinIO accepts these rules. AWS's user guide does not.", cases="as text|by tag|keep 101")
def test_invalid_rules_are_refused_and_change_nothing(main, bucket, rules, code):
    assert put_rules(main, bucket, VALID["prefix"]).status == 200
    assert put_rules(main, bucket, *rules).code == code
    assert main.get(f"{bucket}?lifecycle").texts("Rule/Expiration/Days") == ["30"]


def test_changing_the_rules_needs_its_own_permission(main, alt, empty_bucket):
    def allow(*actions):
        resources = [f"arn:aws:s3:::{empty_bucket[1:]}{each}" for each in ("", "/*")]
        statement = {"Effect": "Allow", "Principal": "*", "Action": actions, "Resource": resources}
        assert main.put(f"{empty_bucket}?policy", json.dumps({"Statement": [statement]}).encode()).status == 204

    def statuses():
        target = f"{empty_bucket}?lifecycle"
        return put_rules(alt, empty_bucket, VALID["prefix"]).status, alt.get(target).status, alt.delete(target).status

    allow("s3:PutObject", "s3:DeleteObject", "s3:DeleteBucket", "s3:ListBucket")
    assert statuses() == (403, 403, 403)
    allow("s3:PutLifecycleConfiguration")
    assert statuses() == (200, 403, 204)


def midnight_after(date, days):
    return format_datetime(
        (parsedate_to_datetime(date) + timedelta(days + 1)).replace(hour=0, minute=0, second=0), True
    )


@pytest.mark.parametrize(
    ("name", "body", "tags", "rule_id", "days"),
    [("logs/a", b"x", "", "logs", 30), ("logs/b", b"x", "t=1", "tag", 2), ("c", b"xxxx", "", "size", 50)],
)
def test_the_earliest_expiry_is_announced(main, bucket, name, body, tags, rule_id, days):
    rules = (
        rule(expire(30), prefix("logs/"), "logs"),
        rule(expire(2), tag("t", "1"), "tag"),
        rule(expire(50), SIZE, "size"),
    )
    assert put_rules(main, bucket, *rules).status == 200
    written = main.put(f"{bucket}/{name}", body, {"x-amz-tagging": tags} if tags else {})
    head, part = main.head(f"{bucket}/{name}"), main.get(f"{bucket}/{name}", {"range": "bytes=0-0"})
    expected = f'expiry-date="{midnight_after(head.headers["last-modified"], days)}", rule-id="{rule_id}"'
    assert [each.headers.get("x-amz-expiration") for each in (written, head, part)] == [expected] * 3
    copied = main.put(f"{bucket}/{name}-copy", headers={"x-amz-copy-source": f"{bucket}/{name}"})
    assert f'rule-id="{rule_id}"' in copied.headers["x-amz-expiration"]
    assert "x-amz-expiration" not in main.put(f"{bucket}/other", b"x").headers


@minio_differs("None == 'a%20b'", "MinIO does not abort uploads by rule. The API reference has these headers.")
def test_the_abort_of_an_upload_is_announced(main, bucket):
    assert put_rules(main, bucket, rule(abort(7) + expire(9), prefix("tmp/"), "a b")).status == 200
    begun = main.ask("POST", f"{bucket}/tmp/k?uploads")
    target = f"{bucket}/tmp/k?uploadId={begun.texts('UploadId')[0]}"
    for each in (begun, main.get(target)):
        assert each.headers.get("x-amz-abort-rule-id") == "a%20b"
        assert each.headers["x-amz-abort-date"].endswith("00:00:00 GMT")
    etag = main.put(f"{target}&partNumber=1", b"x").headers["etag"]
    body = (
        f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    )
    assert 'rule-id="a%20b"' in main.ask("POST", target, body.encode()).headers["x-amz-expiration"]
