"""Object lock: the bucket's configuration, retention, legal holds, the headers of uploads, and permissions."""

import hashlib
import json
from base64 import b64encode
from datetime import UTC, datetime

import pytest

from tests.s3.differences import minio_differs
from tests.s3.forms import post, signed_fields
from tests.support.object_lock import (
    BYPASS,
    HELD,
    WITH_LOCK,
    hold,
    in_days,
    lock_configuration,
    retained,
    retention,
    versioning,
)
from tests.support.s3_uploads import wanted

pytestmark = pytest.mark.cluster

MODE, UNTIL, HOLD = (f"x-amz-object-lock-{name}" for name in ("mode", "retain-until-date", "legal-hold"))


def put(client, target, body=b"x", headers=()):
    digest = b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
    return client.put(target, body, {"content-md5": digest, **dict(headers)})


def version_of(client, key, headers=()):
    """Stores a version and returns its target."""
    answer = put(client, key, headers=headers)
    assert answer.status == 200, answer
    return f"{key}?versionId={answer.headers['x-amz-version-id']}"


def _locked(client, name):
    """The tests use only governance mode, so that their buckets can be removed from any endpoint."""
    assert client.put(f"/{name}", headers=WITH_LOCK).status == 200
    yield f"/{name}"
    for each in client.get(f"/{name}?versions").xml:
        if each.tag in ("Version", "DeleteMarker"):
            target = f"/{name}/{each.findtext('Key')}?versionId={each.findtext('VersionId')}"
            put(client, f"{target}&legal-hold", hold("OFF"))
            client.delete(target, BYPASS)
    assert client.delete(f"/{name}").status == 204


@pytest.fixture(scope="module")
def bucket(main, new_name):
    yield from _locked(main, new_name())


@pytest.fixture
def own_bucket(main, new_name):
    yield from _locked(main, new_name())


# The bucket


def test_the_default_retention_applies_to_new_versions_without_their_own(main, own_bucket):
    target = f"{own_bucket}?object-lock"
    assert main.get(target).texts("ObjectLockEnabled") == ["Enabled"]
    assert put(main, target, lock_configuration("<Mode>GOVERNANCE</Mode><Days>3</Days>")).status == 200
    assert main.get(target).texts("Rule/DefaultRetention/Days") == ["3"]
    by_default = version_of(main, f"{own_bucket}/k")
    own = version_of(main, f"{own_bucket}/k", retained("GOVERNANCE", 1))
    ends = [datetime.fromisoformat(main.head(each).headers[UNTIL]) - datetime.now(UTC) for each in (by_default, own)]
    assert [round(each.total_seconds() / 86400) for each in ends] == [3, 1]
    assert put(main, target, lock_configuration()).status == 200
    assert MODE not in main.head(version_of(main, f"{own_bucket}/k")).headers
    assert main.delete(by_default).status in (400, 403)


INVALID_DEFAULTS = {
    "both periods": ("<Mode>GOVERNANCE</Mode><Days>1</Days><Years>1</Years>", "MalformedXML"),
    "no period": ("<Mode>GOVERNANCE</Mode>", "MalformedXML"),
    "no mode": ("<Days>1</Days>", "MalformedXML"),
    "lower case": ("<Mode>governance</Mode><Days>1</Days>", "MalformedXML"),
    "fraction": ("<Mode>GOVERNANCE</Mode><Days>1.5</Days>", "MalformedXML"),
    "two modes": ("<Mode>GOVERNANCE</Mode><Mode>COMPLIANCE</Mode><Days>1</Days>", "MalformedXML"),
    "zero": ("<Mode>GOVERNANCE</Mode><Days>0</Days>", "InvalidRetentionPeriod"),
    "101 years": ("<Mode>GOVERNANCE</Mode><Years>101</Years>", "InvalidRetentionPeriod"),
}


@pytest.mark.sampled
@pytest.mark.parametrize(("default", "code"), INVALID_DEFAULTS.values(), ids=INVALID_DEFAULTS)
@minio_differs(
    "assert '(InvalidArgument)?' ==",
    "MinIO responds with InvalidArgument, and accepts two modes. The recordings have MalformedXML.",
)
def test_an_invalid_default_is_refused(main, own_bucket, default, code):
    assert put(main, f"{own_bucket}?object-lock", lock_configuration(default)).code == code
    assert main.get(f"{own_bucket}?object-lock").texts("Rule") == []


@minio_differs("assert 409 == 200", "MinIO enables lock only at creation. AWS also does for a versioned bucket.")
def test_lock_can_be_enabled_once_versioning_is(main, empty_bucket):
    target = f"{empty_bucket}?object-lock"
    assert put(main, target, lock_configuration()).status in (400, 409)
    assert put(main, f"{empty_bucket}?versioning", versioning("Enabled")).status == 200
    assert put(main, target, lock_configuration()).status == 200
    assert put(main, f"{empty_bucket}?versioning", versioning("Suspended")).code == "InvalidBucketState"


def test_a_bucket_without_lock_accepts_no_lock(main, empty_bucket):
    key = f"{empty_bucket}/k"
    assert put(main, key, headers=retained()).code == put(main, key, headers=HELD).code == "InvalidRequest"
    assert main.put(empty_bucket, headers=WITH_LOCK).code == "BucketAlreadyOwnedByYou"
    assert main.head(key).status == 404


# Versions


@minio_differs("'InvalidRequest' == 'AccessDenied'", "MinIO refuses with 400. The recordings have 403.")
def test_governance_retention_is_shortened_or_removed_only_with_the_bypass(main, key):
    version = version_of(main, key, retained("GOVERNANCE", 2))
    assert put(main, f"{version}&retention", retention("GOVERNANCE", 3)).status == 200
    for weaker in (retention("GOVERNANCE", 1), b"<Retention/>"):
        assert put(main, f"{version}&retention", weaker).code == "AccessDenied"
        assert put(main, f"{version}&retention", weaker, BYPASS).status == 200
    assert main.get(f"{version}&retention").code == "NoSuchObjectLockConfiguration"
    assert main.delete(version).status == 204


def test_a_lock_changes_nothing_else_of_its_version(main, key):
    sent = {"x-amz-meta-a": "1", "cache-control": "no-store", "content-type": "text/x", "x-amz-tagging": "k=v"}
    version, newer = version_of(main, key, sent), version_of(main, key)
    before = main.head(version).headers
    assert put(main, f"{version}&legal-hold", hold()).status == 200
    after = main.head(version).headers
    for name in ("etag", "last-modified", "x-amz-meta-a", "cache-control", "content-type"):
        assert after[name] == before[name]
    assert main.get(f"{version}&tagging").texts("TagSet/Tag/Value") == ["v"]
    assert main.delete(f"{version}&tagging").status == 204
    assert (main.head(version).headers[HOLD], main.head(newer).headers.get(HOLD)) == ("ON", None)


def test_a_date_is_stored_in_utc_with_its_milliseconds(main, key):
    version_of(main, key)
    assert put(main, f"{key}?retention", retention("GOVERNANCE", until="2140-01-01T02:00:00.123+02:00")).status == 200
    assert main.get(f"{key}?retention").texts("RetainUntilDate") == ["2140-01-01T00:00:00.123Z"]


def test_a_copy_gets_the_lock_of_its_request_and_not_that_of_its_source(main, key):
    version_of(main, key, retained("GOVERNANCE") | HELD)
    assert main.put(f"{key}-copy", headers={"x-amz-copy-source": key}).status == 200
    assert {MODE, HOLD}.isdisjoint(main.head(f"{key}-copy").headers)
    assert main.put(f"{key}-copy", headers={"x-amz-copy-source": key, **HELD}).status == 200
    assert [main.head(f"{key}-copy").headers.get(name) for name in (MODE, HOLD)] == [None, "ON"]


def test_a_form_upload_gets_the_lock_of_its_fields(main, bucket, key):
    fields = {"key": key.rpartition("/")[2], **retained("GOVERNANCE")}
    assert post(main, bucket, signed_fields(main.signer, bucket, fields)).status == 204
    assert main.head(key).headers.get(MODE) == "GOVERNANCE"


INVALID_HEADERS = {
    "only a mode": {MODE: "GOVERNANCE"},
    "only a date": {UNTIL: in_days(1)},
    "past": retained("GOVERNANCE", -1),
    "mode": retained("FOREVER"),
    "date": {MODE: "GOVERNANCE", UNTIL: "tomorrow"},
    "hold": {HOLD: "yes"},
}


@pytest.mark.parametrize("headers", INVALID_HEADERS.values(), ids=INVALID_HEADERS)
@minio_differs("assert 200 == 400", "MinIO accepts any legal hold status. AWS allows only ON and OFF.", cases="hold")
def test_an_upload_with_invalid_lock_headers_stores_nothing(main, key, headers):
    assert put(main, key, headers=headers).status == main.ask("POST", f"{key}?uploads", headers=headers).status == 400
    assert main.head(key).status == 404


INVALID_RETENTIONS = {
    "past": retention("GOVERNANCE", -1),
    "no date": b"<Retention><Mode>GOVERNANCE</Mode></Retention>",
    "date": retention("GOVERNANCE", until="soon"),
    "root": hold(),
}


@pytest.mark.sampled
@pytest.mark.parametrize("document", INVALID_RETENTIONS.values(), ids=INVALID_RETENTIONS)
def test_an_invalid_retention_is_refused(main, key, document):
    version_of(main, key)
    assert put(main, f"{key}?retention", document).status == 400
    assert MODE not in main.head(key).headers


def test_a_missing_object_and_a_delete_marker_have_no_lock(main, key):
    assert put(main, f"{key}?legal-hold", hold()).code == "NoSuchKey"
    version_of(main, key)
    marker = main.delete(key).headers["x-amz-version-id"]
    assert put(main, f"{key}?legal-hold&versionId={marker}", hold()).code == "MethodNotAllowed"


# Permissions


def allow(main, bucket, *actions, denied=None):
    """Lets everyone perform the actions. denied: Further elements of a statement that denies."""
    base = {"Principal": "*", "Resource": [f"arn:aws:s3:::{bucket[1:]}{rest}" for rest in ("", "/*")]}
    statements = [base | {"Effect": "Allow", "Action": [f"s3:{each}" for each in actions]}]
    statements += [base | {"Effect": "Deny"} | denied] if denied else []
    assert (
        put(main, f"{bucket}?policy", json.dumps({"Version": "2012-10-17", "Statement": statements}).encode()).status
        == 204
    )


def test_each_part_of_a_lock_needs_its_own_permission(main, alt, own_bucket):
    key = f"{own_bucket}/k"
    version = version_of(main, key, retained("GOVERNANCE") | {HOLD: "OFF"})
    allow(main, own_bucket, "PutObject", "GetObject", "DeleteObjectVersion")
    refused = [
        put(alt, key, headers=retained("GOVERNANCE")),
        put(alt, key, headers=HELD),
        put(alt, f"{key}?retention", retention("GOVERNANCE", 2)),
        put(alt, f"{key}?legal-hold", hold()),
        put(alt, f"{own_bucket}?object-lock", lock_configuration()),
        *(alt.get(each) for each in (f"{key}?retention", f"{key}?legal-hold", f"{own_bucket}?object-lock")),
        alt.delete(version, BYPASS),
    ]
    assert [each.code for each in refused] == ["AccessDenied"] * len(refused)
    assert alt.head(key).status == 200 and {MODE, UNTIL, HOLD}.isdisjoint(alt.head(key).headers)
    allow(main, own_bucket, "GetObject", "GetObjectRetention", "PutObjectRetention")
    assert [name in alt.head(key).headers for name in (MODE, HOLD)] == [True, False]
    assert put(alt, f"{key}?retention", retention("GOVERNANCE", 2)).status == 200
    assert put(alt, f"{key}?retention", retention("GOVERNANCE", 1), BYPASS).code == "AccessDenied"
    allow(main, own_bucket, "DeleteObjectVersion", "BypassGovernanceRetention")
    assert alt.delete(version).code == "AccessDenied" and alt.delete(version, BYPASS).status == 204


def test_an_acl_lets_a_writer_neither_lock_nor_bypass(main, alt, own_bucket):
    version = version_of(main, f"{own_bucket}/k", retained("GOVERNANCE"))
    assert main.put(f"{own_bucket}?acl", headers={"x-amz-acl": "public-read-write"}).status == 200
    assert put(alt, f"{own_bucket}/k").status == 200
    assert put(alt, f"{own_bucket}/k", headers=HELD).code == alt.delete(version, BYPASS).code == "AccessDenied"


@pytest.mark.sampled
@pytest.mark.parametrize(
    "condition",
    [
        {"NumericGreaterThan": {"s3:object-lock-remaining-retention-days": "10"}},
        {"DateGreaterThan": {"s3:object-lock-retain-until-date": in_days(10)}},
    ],
    ids=["days", "date"],
)
def test_a_policy_can_limit_the_retention(main, alt, own_bucket, condition):
    key, denied = f"{own_bucket}/k", {"Action": "s3:PutObjectRetention", "Condition": condition}
    allow(main, own_bucket, "PutObject", "PutObjectRetention", denied=denied)
    assert [put(alt, key, headers=retained("GOVERNANCE", days)).status for days in (11, 9)] == [403, 200]
    assert [put(alt, f"{key}?retention", retention("GOVERNANCE", days)).status for days in (11, 9.5)] == [403, 200]


def test_a_policy_can_require_a_mode_for_all_requests_of_an_upload(main, alt, own_bucket):
    denied = {"Action": "s3:PutObject", "Condition": {"StringNotEquals": {"s3:object-lock-mode": "GOVERNANCE"}}}
    allow(main, own_bucket, "PutObject", "PutObjectRetention", denied=denied)
    key = f"{own_bucket}/k"
    assert put(alt, key).status == alt.ask("POST", f"{key}?uploads").status == 403
    (upload,) = alt.ask("POST", f"{key}?uploads", headers=retained("GOVERNANCE")).texts("UploadId")
    etag = put(alt, f"{key}?partNumber=1&uploadId={upload}").headers["etag"]
    assert alt.ask("POST", f"{key}?uploadId={upload}", body=wanted({1: etag})).status == 200
    assert main.head(key).headers[MODE] == "GOVERNANCE"
