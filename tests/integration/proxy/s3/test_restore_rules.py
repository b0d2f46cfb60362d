"""A restore obeys the rules of a PUT by the same user. tests/authorization/test_admission.py has the basic cases."""

import json
from functools import partial
from types import SimpleNamespace

import pytest

from objstore.core.entries import entry_name
from objstore.core.uploads import hidden_container
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import page
from objstore.proxy.object_layer.replicas.source import LocalSource
from objstore.proxy.object_layer.service import ObjectService
from objstore.proxy.s3.operations.multipart import completion
from tests.integration.proxy.s3.test_restore import BODY, CUSTOMER_KEY
from tests.support.both_apis import Site
from tests.support.encryption import encrypting
from tests.support.iam import Iam, allow, deny, policy
from tests.support.replicas import OWNER, ReplicaBucket, site_with_own_secrets, texts
from tests.support.s3_uploads import wanted

ENCRYPTION, KEY_ID = "x-amz-server-side-encryption", "x-amz-server-side-encryption-aws-kms-key-id"
_RESERVED = {"x-backend-allow-reserved-names": "true"}
AES256, KMS = (
    "<SSEAlgorithm>AES256</SSEAlgorithm>",
    "<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>named</KMSMasterKeyID>",
)


@pytest.fixture(scope="module")
def site(nodes):
    return site_with_own_secrets(nodes.proxy(), min_segment_size="1")


@pytest.fixture
def bucket(site):
    return ReplicaBucket(site)


def restore(bucket, version, who=OWNER, query="&restore"):
    return bucket.site.swift(who, "PUT", f"/{bucket.name}/k", query=f"version-id={version.id}{query}").status


def set_encryption(bucket, default="", more=""):
    rule = f"<ApplyServerSideEncryptionByDefault>{default}</ApplyServerSideEncryptionByDefault>" if default else ""
    body = f"<ServerSideEncryptionConfiguration><Rule>{rule}{more}</Rule></ServerSideEncryptionConfiguration>"
    bucket.done("PUT", "encryption", body.encode(), key="")


def deny_puts(bucket, condition):
    statement = deny("s3:PutObject", f"arn:aws:s3:::{bucket.name}/*", Principal="*", Condition=condition)
    bucket.done("PUT", "policy", policy(statement).encode(), key="")


def stored_bodies(nodes, container):
    """Returns the bodies in a hidden container as the drives have them."""
    proxy, path = nodes.proxy(), f"/v1/AUTH_main/{container}"
    return [proxy.get(f"{path}/{row['name']}", _RESERVED).body for row in json.loads(proxy.get(path, _RESERVED).body)]


def test_restores_stay_within_a_quota_also_after_the_old_version_is_deleted(site, bucket):
    old = bucket.put(BODY)
    site.swift(OWNER, "POST", f"/{bucket.name}", x_container_meta_quota_bytes=str(len(BODY) * 5 // 2))
    assert [restore(bucket, old) for _ in range(3)] == [201, 413, 413]
    assert restore(bucket, old, query="") == 413
    bucket.delete(old)
    assert site.swift(OWNER, "HEAD", f"/{bucket.name}").headers["x-container-bytes-used"] == str(len(BODY))


@pytest.mark.long
@pytest.mark.parametrize(
    "stated, default, expected",
    [
        ({}, KMS, ("aws:kms", "named")),
        ({ENCRYPTION: "AES256"}, KMS, ("aws:kms", "named")),
        ({ENCRYPTION: "aws:kms", KEY_ID: "named"}, AES256, ("aws:kms", "named")),
        ({ENCRYPTION: "AES256"}, "", ("AES256", None)),
    ],
)
def test_a_restored_version_has_the_stronger_of_its_own_and_the_default_encryption(bucket, stated, default, expected):
    old = bucket.put(BODY, **stated)
    if default:
        set_encryption(bucket, default)
    assert restore(bucket, old) == 201
    bucket.delete(old)
    found = bucket.done("GET")
    assert (found.body, found.headers[ENCRYPTION], found.headers.get(KEY_ID)) == (BODY, *expected)


@pytest.mark.long
def test_a_proxy_that_encrypts_everything_encrypts_a_restored_version(nodes, bucket):
    old = bucket.put(BODY)
    bucket.site = Site(nodes.proxy(), inside=partial(encrypting, secrets={None: bytes(32)}))
    assert restore(bucket, old) == 201
    assert bucket.done("GET").headers[ENCRYPTION] == "AES256" and bucket.content() == BODY
    source = LocalSource(InternalClient(bucket.site.system.app, "test"), "AUTH_main", bucket.name, with_bodies=True)
    names = [entry_name("k", each.time) for each in source.versions("k")]
    stored = [nodes.proxy().get(f"/v1/AUTH_main/{bucket.name}/{name}", _RESERVED).body for name in sorted(names)]
    assert [(len(body), body == BODY) for body in stored] == [(len(BODY), False), (len(BODY), True)]


@pytest.mark.sampled
@pytest.mark.parametrize("per_manifest", [128, 2], ids=["flat", "nested"])
def test_a_multipart_object_gets_encrypted_parts_of_its_own(nodes, bucket, monkeypatch, per_manifest):
    monkeypatch.setattr(completion, "PARTS_PER_MANIFEST", per_manifest)
    parts = {number: f"part {number}".encode() * 20 for number in (1, 2, 5)}
    old, before = bucket.upload(parts, x_amz_meta_colour="red"), bucket.done("GET")
    set_encryption(bucket, AES256)

    assert restore(bucket, old) == 201

    found, hidden = bucket.done("GET"), hidden_container(bucket.name)
    assert (found.body, found.headers[ENCRYPTION]) == (before.body, "AES256")
    assert all(found.headers[name] == before.headers[name] for name in ("etag", "x-amz-meta-colour"))
    assert bucket.done("GET", "partNumber=2").body == parts[2]
    assert [row[4:6] for row in bucket.history()[0]] == [[before.headers["etag"], str(len(before.body))]] * 2
    assert texts(bucket.done("GET", "uploads", key=""), "UploadId") == []
    bodies = [body for body in stored_bodies(nodes, hidden) if len(body) == len(parts[1])]
    assert sorted(body in parts.values() for body in bodies) == [False] * 3 + [True] * 3
    bucket.delete(old)
    assert bucket.content() == before.body


@pytest.mark.long
def test_the_nested_manifests_of_a_failed_completion_are_not_copied(bucket, monkeypatch):
    monkeypatch.setattr(completion, "PARTS_PER_MANIFEST", 2)
    query = f"uploadId={texts(bucket.done('POST', 'uploads'), 'UploadId')[0]}"
    parts = {n: bucket.done("PUT", f"partNumber={n}&{query}", b"%d" % n).headers["etag"] for n in (1, 2, 3, 4)}
    with monkeypatch.context() as patch:
        patch.setattr(ObjectService, "complete_upload", lambda _, request, **more: request.respond(page(503)))
        assert bucket.s3("POST", query, wanted(parts), "k").status == 503
    del parts[2]
    old = SimpleNamespace(id=bucket.done("POST", query, wanted(parts)).headers["x-amz-version-id"])
    set_encryption(bucket, AES256)
    assert (restore(bucket, old), bucket.content()) == (201, b"134")


@pytest.mark.long
def test_a_bucket_that_blocks_customers_keys_does_not_restore_such_a_version(bucket):
    old = bucket.put(BODY, **CUSTOMER_KEY)
    bucket.put(b"newer")
    set_encryption(
        bucket, more="<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>"
    )
    assert [restore(bucket, old), restore(bucket, old, query=""), bucket.content()] == [403, 403, b"newer"]


@pytest.mark.long
@pytest.mark.parametrize(
    "stated, condition",
    [
        ({"x_amz_tagging": "level=secret"}, {"StringEquals": {"s3:RequestObjectTag/level": "secret"}}),
        ({"x_amz_storage_class": "STANDARD_IA"}, {"StringEquals": {"s3:x-amz-storage-class": "STANDARD_IA"}}),
    ],
)
def test_a_deny_sees_the_attributes_of_the_restored_version(bucket, stated, condition):
    versions = [bucket.put(**stated), bucket.put()]
    deny_puts(bucket, condition)
    assert [restore(bucket, version) for version in versions] == [403, 201]


def test_a_policy_that_demands_encryption_lets_an_encrypted_version_be_restored(bucket):
    versions = [bucket.put(), bucket.put(**{ENCRYPTION: "AES256"})]
    deny_puts(bucket, {"Null": {"s3:x-amz-server-side-encryption": "true"}})
    assert [restore(bucket, version) for version in versions] == [403, 201]
    assert [restore(bucket, versions[1], who) for who in ("alt:guest", None)] == [403, 401]


def test_a_policy_against_overwrites_lets_a_deleted_object_be_restored(bucket):
    old, marker = bucket.put(BODY), bucket.delete()
    deny_puts(bucket, {"Null": {"s3:if-none-match": "true"}})
    assert (restore(bucket, old, query=f"&restore&if-latest={marker.id}"), bucket.content()) == (201, BODY)
    assert restore(bucket, old, query=f"&restore&if-latest={bucket.history()[0][0][1]}") == 403


@pytest.mark.parametrize("query", ["&restore", ""])
def test_a_user_who_may_not_set_acls_restores_a_public_version_as_private(site, bucket, query):
    old, statuses = bucket.put(x_amz_acl="public-read"), []
    for more in ([], ["s3:PutObjectAcl"]):
        name, signer = Iam(site).user(allow(["s3:PutObject", "s3:GetObjectVersion", *more]))
        site.iam_keys[f"main:{name}"] = signer
        bucket.delete()
        assert restore(bucket, old, f"main:{name}", query) == 201
        statuses.append(site.s3(None, "GET", f"/{bucket.name}/k").status)
    assert statuses == [403, 200]


@pytest.mark.long
def test_without_versioning_a_version_that_would_have_to_change_is_not_restored(bucket):
    old = bucket.put(BODY)
    bucket.put(b"newer")
    bucket.set_versioning("Suspended")
    set_encryption(bucket, AES256)
    assert (restore(bucket, old, query=""), bucket.content()) == (409, b"newer")
