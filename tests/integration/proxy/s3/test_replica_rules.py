"""What a bucket accepts from another cluster: changed attributes, locks, permissions, quotas and invalid requests."""

import json
import math
import time
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from objstore.client.copying.peer_messages import SUBRESOURCE, ReplicaEntry, encode_entry, list_digest
from objstore.client.copying.version import ObjectVersion, Stamped, VersionKind
from objstore.core.replicas import SHARED_BEFORE, SITE_PEER
from objstore.core.timestamp import Timestamp
from objstore.proxy.bucket_replication.portable_acl import portable_acl
from tests.support.replicas import OWNER, ReplicaBucket, site_with_own_secrets, texts

GUEST = "alt:guest"
DAY_S = 86400
TODAY_S = int(time.time())


@pytest.fixture(scope="module")
def site(nodes):
    return site_with_own_secrets(nodes.proxy(), min_segment_size="1")


@pytest.fixture
def pair(site):
    return lambda here="Enabled", there=None: (
        ReplicaBucket(site, here),
        ReplicaBucket(site, here if there is None else there),
    )


def allow(bucket, *actions, keys="*"):
    statement = {
        "Effect": "Allow",
        "Principal": {"AWS": "arn:aws:iam::alt:user/guest"},
        "Action": [f"s3:{action}" for action in actions],
        "Resource": f"arn:aws:s3:::{bucket.name}/{keys}",
    }
    bucket.done("PUT", "policy", json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode(), key="")


def retain(bucket, version, mode, days, **headers):
    until = datetime.fromtimestamp(TODAY_S + days * DAY_S, UTC).isoformat()
    body = f"<Retention><Mode>{mode}</Mode><RetainUntilDate>{until}</RetainUntilDate></Retention>"
    return bucket.change(version, "retention", body.encode(), **headers)


def hold(bucket, version, status):
    return bucket.change(version, "legal-hold", f"<LegalHold><Status>{status}</Status></LegalHold>".encode())


def retention_of(bucket):
    retention = bucket.source.versions("k")[-1].retention.value
    return retention and (retention.mode, (retention.until_ms // 1000 - TODAY_S) // DAY_S)


def exchange(a, b):
    """Sends both ways until nothing changes, which must happen soon."""
    rounds = [b.take(a) + a.take(b) for _ in range(3)]
    assert set(rounds[-1]) == {"present"}, (rounds, a.reasons, b.reasons)


def attributes(bucket):
    return [
        replace(each, is_replica=False, whole=None, acl=portable_acl(each.acl)) for each in bucket.source.versions("k")
    ]


# Attributes


@pytest.mark.long
def test_concurrent_changes_of_different_attributes_are_all_kept(pair):
    a, b = pair("Locked")
    version = a.put()
    b.take(a)
    retain(a, version, "GOVERNANCE", 2)
    a.tag(version, "first")
    hold(b, version, "ON")
    b.tag(version, "second")
    a.change(version, "acl", x_amz_acl="public-read")

    exchange(a, b)

    assert attributes(a) == attributes(b)
    (found,) = attributes(a)
    assert (found.tags.value, found.hold.value, retention_of(b)) == ("t=second", "ON", ("GOVERNANCE", 2))
    assert b.site.s3(None, "GET", f"/{b.name}/k").body == b"body"


@pytest.mark.parametrize("mode", ["Enabled", ""])
def test_removed_tags_and_changed_metadata_travel_and_an_older_state_does_not(pair, mode):
    a, b = pair(mode)
    tagged = a.tag(a.put(x_amz_meta_old="1"), "x")
    b.take(a)
    a.done("DELETE", "tagging")
    a.site.swift(OWNER, "POST", f"/{a.name}/k", x_object_meta_new="gr\xc3\xbcn", content_type="text/new")

    assert (b.take(a), b.take(a, tagged)) == (["applied"], ["present"])

    assert attributes(a) == attributes(b)
    assert (attributes(b)[0].tags.value, attributes(b)[0].metadata) == ("", {"new": "grün"})


@pytest.mark.long
def test_a_local_change_follows_one_from_a_clock_that_is_ahead(pair):
    a, b = pair()
    version = replace(a.put(), tags=Stamped("t=ahead", Timestamp.from_seconds(time.time() + 600)))
    assert b.take(a, version) == ["applied"]
    b.tag(version, "local")
    assert b.take(a, version) == ["present"] and attributes(b)[0].tags.value == "t=local"


@pytest.mark.long
def test_an_update_never_creates_its_version(pair):
    a, b = pair()
    update = replace(a.tag(a.put(), "x"), is_update=True)
    assert b.take(a, update) == ["present"] and b.history() == ([], None)


# Object lock


@pytest.mark.long
@pytest.mark.parametrize(
    "at_b, at_a, expected",
    [
        (("COMPLIANCE", 9), ("COMPLIANCE", 2), [("COMPLIANCE", 9)] * 2),
        (("COMPLIANCE", 2), ("COMPLIANCE", 9), [("COMPLIANCE", 9)] * 2),
        (("COMPLIANCE", 2), ("GOVERNANCE", 2), [("COMPLIANCE", 2)] * 2),
        (("COMPLIANCE", 2), ("GOVERNANCE", 9), [("GOVERNANCE", 9), ("COMPLIANCE", 2)]),
    ],
)
def test_a_later_retention_never_weakens_one_in_compliance_mode(pair, at_b, at_a, expected):
    a, b = pair("Locked")
    version = a.put()
    b.take(a)
    retain(b, version, *at_b)
    retain(a, version, *at_a)
    exchange(a, b)
    assert [retention_of(a), retention_of(b)] == expected


def test_a_sender_weakens_a_lock_only_with_a_clients_permission(pair):
    a, b = pair("Locked")
    version = hold(a, retain(a, a.put(), "GOVERNANCE", 9), "ON")
    replicate = ("ReplicateObject", "ReplicateDelete")
    allow(b, *replicate)
    assert b.take(a, version, who=GUEST) == ["applied"]
    assert b.take(a, hold(a, version, "OFF"), who=GUEST) == ["refused"]
    allow(b, *replicate, "PutObjectLegalHold")
    shortened = retain(a, version, "GOVERNANCE", 2, x_amz_bypass_governance_retention="true")
    assert b.take(a, shortened, who=GUEST) == ["applied"] and retention_of(b) == ("GOVERNANCE", 9)
    removal = a.delete(version, x_amz_bypass_governance_retention="true")
    assert b.take(a, removal, who=GUEST) == ["refused"] and b.content() == b"body"

    allow(b, *replicate, "BypassGovernanceRetention")

    assert b.take(a, removal, who=GUEST) == ["applied"] and b.history() == ([], None)


@pytest.mark.parametrize("placed", ["with the upload", "before the copy", "after the copy"])
def test_a_deletion_ends_the_hold_that_its_sender_has_placed_and_lifted(pair, placed):
    a, b = pair("Locked")
    allow(b, "ReplicateObject", "ReplicateDelete")
    version = a.put(x_amz_object_lock_legal_hold="ON") if placed == "with the upload" else a.put()
    if placed == "after the copy":
        b.take(a, who=GUEST)
    if placed != "with the upload":
        hold(a, version, "ON")
    assert b.take(a, who=GUEST) == ["applied"]
    b.tag(version, "a later change")
    removal = a.delete(hold(a, version, "OFF"))
    assert b.take(a, removal, who=GUEST) == ["refused"] and "s3:PutObjectLegalHold" in b.reasons[0]

    allow(b, "ReplicateObject", "ReplicateDelete", "PutObjectLegalHold")

    assert b.take(a, removal, who=GUEST) == ["applied"] and b.history() == ([], None)


@pytest.mark.parametrize("case", ["only here", "placed again", "sent back", "by another sender", "of an original"])
def test_a_deletion_leaves_a_hold_that_is_not_its_senders(pair, case):
    a, b = pair("Locked")
    allow(b, "*")
    version = b.put(x_amz_object_lock_legal_hold="ON") if case == "of an original" else a.put()
    exchange(a, b)
    if case in ("placed again", "by another sender"):
        b.take(a, hold(a, version, "ON"), who=GUEST if case == "by another sender" else OWNER)
    if case in ("only here", "placed again", "sent back"):
        hold(b, version, "ON")
    if case == "sent back":
        exchange(a, b)
    removal = a.delete(hold(a, version, "OFF"))

    assert b.take(a, removal) == ["refused"] and "legal hold" in b.reasons[0] and b.content() == b"body"
    hold(b, version, "OFF")
    assert b.take(a, removal) == ["applied"]


def test_the_deletion_of_a_version_changes_nothing_in_a_bucket_without_versions(pair):
    a, b = pair("Enabled", "")
    b.put(b"of a new bucket")
    assert b.take(a, a.delete(a.put())) == ["present"] and b.content() == b"of a new bucket"


def test_a_deletion_that_ends_a_hold_leaves_a_retention(pair):
    a, b = pair("Locked")
    version = hold(a, a.put(), "ON")
    b.take(a)
    retain(b, version, "COMPLIANCE", 1)
    assert b.take(a, a.delete(hold(a, version, "OFF"))) == ["refused"] and "compliance" in b.reasons[0]


@pytest.mark.parametrize(("shared_before_s", "outcome"), [(math.inf, "applied"), (TODAY_S - 1, "refused")])
def test_a_standby_keeps_only_the_holds_that_it_had_not_sent_before_a_failover(site, shared_before_s, outcome):
    b = ReplicaBucket(site, "Locked")
    version = hold(b, b.put(), "ON")
    removal = ObjectVersion("k", version.id, Timestamp.from_seconds(time.time()), VersionKind.REMOVAL)
    text = b"[" + encode_entry(ReplicaEntry(removal)) + b"]"
    of_site = {SITE_PEER: True, SHARED_BEFORE: shared_before_s}

    response = site.post(
        f"/v1/AUTH_main/{b.name}", body=text, query=f"{SUBRESOURCE}={list_digest(text)}", environ=of_site
    )

    assert json.loads(response.body)[0]["outcome"] == outcome
    assert b.content() == (None if outcome == "applied" else b"body")


def test_a_locked_version_keeps_its_content_and_its_metadata(pair):
    a, b = pair("Locked")
    locked = retain(b, b.put(b"other"), "COMPLIANCE", 2)
    assert b.take(a, replace(a.put(b"one"), id=locked.id, time=locked.time)) == ["refused"]
    rewritten = replace(locked, metadata={"a": "b"}, metadata_changed=Timestamp(locked.last_change.ticks + 1))
    assert b.take(b, rewritten) == ["refused"]
    assert b.content() == b"other"


def test_the_default_retention_applies_unless_the_source_has_one(pair):
    a, b = pair("Locked")
    rule = "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>5</Days></DefaultRetention></Rule>"
    body = f"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}</ObjectLockConfiguration>"
    b.done("PUT", "object-lock", body.encode(), key="")
    a.put()
    exchange(a, b)
    assert (retention_of(a), retention_of(b)) == (None, ("GOVERNANCE", 5))
    b.take(a, retain(a, a.put(), "GOVERNANCE", 2))
    assert retention_of(b) == ("GOVERNANCE", 2)


@pytest.mark.long
@pytest.mark.parametrize("mode, advice", [("Enabled", "Enable object lock"), ("", "Enable versioning")])
def test_a_bucket_that_cannot_keep_a_version_refuses_it(pair, mode, advice):
    a, b = pair("Locked", mode)
    assert b.take(a, hold(a, a.put(), "ON")) == ["refused"] and advice in b.reasons[0]


# Permissions and quotas


@pytest.mark.long
def test_each_kind_of_change_needs_its_own_permission_on_its_key(pair):
    a, b = pair()
    changes = [a.put(), a.put(x_amz_tagging="a=b"), a.delete(), a.put(key="other"), a.upload({1: b"x"})]
    allow(b, "PutObject", "DeleteObject", "DeleteObjectVersion", "PutObjectTagging")
    assert b.take(a, *changes, who=GUEST) == ["refused"] * 5 and "s3:ReplicateObject" in b.reasons[0]
    allow(b, "ReplicateObject", keys="k")
    assert b.take(a, *changes, who=GUEST) == ["applied", "refused", "refused", "refused", "applied"]
    assert b.take(a, a.tag(changes[0], "x"), a.delete(changes[4]), who=GUEST) == ["refused"] * 2
    allow(b, "ReplicateObject", "ReplicateTags", "ReplicateDelete")
    assert b.take(a, *changes[1:4], who=GUEST) == ["applied"] * 3


@pytest.mark.long
def test_a_sender_that_may_not_delete_cannot_destroy_a_version(pair):
    a, b = pair()
    kept = b.put(b"other")
    allow(b, "ReplicateObject")
    replacement = replace(a.put(b"one"), id=kept.id, time=kept.time)
    withdrawal = ObjectVersion("k", kept.id, kept.time, VersionKind.REMOVAL, is_withdrawn=True)
    assert b.take(a, replacement, withdrawal, who=GUEST) == ["refused"] * 2 and b.content() == b"other"


@pytest.mark.long
def test_write_access_by_an_acl_does_not_allow_replicas(pair):
    a, b = pair()
    b.site.swift(OWNER, "POST", f"/{b.name}", x_container_write="main:member")
    assert b.take(a, a.put(), who="main:member") == ["refused"]


@pytest.mark.long
def test_a_quota_refuses_new_versions_but_no_echo(pair):
    a, b = pair()
    first = a.put(b"1234")
    b.take(a)
    b.site.swift(OWNER, "POST", f"/{b.name}", x_container_meta_quota_bytes="5")
    assert b.take(a, first, a.put(b"5678"), a.upload({1: b"90"})) == ["present", "refused", "refused"]
    assert "quota" in b.reasons[1]


@pytest.mark.long
def test_a_public_acl_stays_out_of_a_bucket_that_blocks_it(pair):
    a, b = pair()
    block = "<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>"
    b.done("PUT", "publicAccessBlock", block.encode(), key="")
    a.put(x_amz_acl="public-read")
    exchange(a, b)
    assert [side.site.s3(None, "GET", f"/{side.name}/k").status for side in (a, b)] == [200, 403]


@pytest.mark.long
def test_the_default_encryption_of_the_target_applies(pair):
    a, b = pair()
    default = (
        "<ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault>"
    )
    body = f"<ServerSideEncryptionConfiguration><Rule>{default}</Rule></ServerSideEncryptionConfiguration>"
    b.done("PUT", "encryption", body.encode(), key="")
    b.take(a, a.put(), a.upload({1: b"a", 2: b"b"}))
    assert [each.encryption.mode for each in b.source.versions("k")] == ["AES256"] * 2 and b.content() == b"ab"


# References and invalid requests


@pytest.mark.long
@pytest.mark.parametrize("header", ["x_symlink_target", "x_object_manifest"])
def test_a_reference_may_lead_only_into_its_own_bucket(pair, header):
    a, b = pair()
    b.put(b"own", key="t")
    a.put(b"foreign", key="t")
    for bucket, outcome in ((a, "refused"), (b, "applied")):
        assert a.site.swift(OWNER, "PUT", f"/{a.name}/k", **{header: f"{bucket.name}/t"}).status == 201
        assert b.take(a, a.source.versions("k")[-1]) == [outcome], b.reasons
    assert b.content() == b"own"
    a.site.swift(OWNER, "PUT", f"/{b.name}/t", x_symlink_target=f"{a.name}/t")
    assert b"foreign" not in b.site.swift(OWNER, "GET", f"/{b.name}/k").body


def post(bucket, entries, body=b"", who=OWNER, digest=None):
    text = entries if isinstance(entries, bytes) else json.dumps(entries).encode()
    return bucket.site.s3(who, "POST", f"/{bucket.name}?{SUBRESOURCE}={digest or list_digest(text)}", text + body)


@pytest.mark.parametrize(
    "fields",
    [
        {"headers": {"x-object-sysmeta-symlink-target": "other/secret"}},
        {"headers": {"x-static-large-object": "true"}},
        {"headers": {"content-type": "application/x-deleted;swift_versions_deleted=1"}},
        {"headers": {"content-type": "text/plain;swift_bytes=9"}},
        {"headers": {"expires": "a\r\nx-object-sysmeta-a: b"}},
        {"metadata": {"a: b": "c"}},
        {"metadata": {"a": "b" * 9000}},
        {"native": {"x-object-sysmeta-s3api-upload-id": "0" * 32}},
        {"native": {"manifest": "%00uploads%00b/"}},
        {"native": {"symlink-etag": "x"}},
        {"class": "GLACIER; symlink_target=other/secret"},
        {"tags": "aws:x=y"},
        {"acl": "{"},
        {"lock": "FOREVER"},
        {"encryption": "ROT13"},
        {"encryption": "SSE-C"},
        {"checksum": "crc32=AAAA; s3_etag=x"},
        {"etag": "0" * 32},
        {"key": "\0k\0"},
        {"key": "k" * 2000},
        {"key": "\udc80"},
        {"id": "1.0"},
        {"time": "0000000000.00000"},
        {"changes": ["9999999999.00000"] * 5},
        {"changes": [1]},
        {"offset": 1},
        {"offset": True},
        {"whole": [1, 4]},
        {"kind": "marker"},
        {"withdrawn": True},
        {"unknown": 1},
    ],
    ids=lambda fields: ascii(fields)[:50],
)
def test_an_invalid_entry_stores_nothing(site, original, fields):
    b, entry = original
    answer = post(b, [entry | fields], b"body")
    assert answer.status == 400 or json.loads(answer.body)[0]["outcome"] == "refused", answer
    assert b.history() == ([], None)


@pytest.fixture(scope="module")
def original(site):
    """An empty bucket, and a valid entry whose body is b"body"."""
    entry = json.loads(encode_entry(ReplicaEntry(ReplicaBucket(site).put(), 0)))
    assert json.loads(post(ReplicaBucket(site), [entry], b"body").body) == [{"outcome": "applied"}]
    return ReplicaBucket(site), entry


def test_an_invalid_request_is_refused(original):
    b, entry = original
    answers = [
        post(b, [entry], b"body", who=None),
        post(b, [entry], b"body", digest=list_digest(json.dumps([entry]).encode().upper())),
        post(b, [entry], b"body", digest="999999999-" + "0" * 64),
        post(b, [entry], b"bod"),
        post(b, [entry] * 101, b"body" * 101),
        post(b, b"[" * 100_000),
    ]
    codes = ["AccessDenied", "BadDigest", "InvalidArgument", *["InvalidRequest"] * 3]
    assert [texts(answer, "Code")[0] for answer in answers] == codes
    assert json.loads(post(b, [entry], b"BODY").body)[0]["outcome"] == "unavailable"
    assert b.history() == ([], None)


def test_the_paired_site_names_the_account_and_needs_no_permission(site):
    b, marker = ReplicaBucket(site), Timestamp.from_seconds(time.time())
    text = b"[" + encode_entry(ReplicaEntry(ObjectVersion("k", marker.normal, marker, VersionKind.MARKER))) + b"]"
    path, query = f"/v1/AUTH_main/{b.name}", f"{SUBRESOURCE}={list_digest(text)}"
    assert site.post(path, body=text, query=query).status == 401
    assert (
        json.loads(site.post(path, body=text, query=query, environ={SITE_PEER: True}).body)[0]["outcome"] == "applied"
    )
    assert [row[1] for row in b.history()[0]] == [marker.normal]
