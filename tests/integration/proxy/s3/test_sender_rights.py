"""A sender changes only what it has replicated, within its prefixes and its own rights."""

from dataclasses import replace

import pytest

from objstore.client.copying.version import ObjectVersion, Stamped, VersionKind
from objstore.core.bucket_replication.rules import ReplicationRule, ReplicationRules, replication_sysmeta
from objstore.core.timestamp import Timestamp
from tests.support.iam import allow, deny, policy
from tests.support.replicas import OWNER, ReplicaBucket, site_with_own_secrets

SENDER, OTHER_SENDER = "alt:guest", "main:member"
DOCUMENTED = ["ListBucket", "ListBucketVersions", "ReplicateObject", "ReplicateTags", "ReplicateDelete"]
PUBLIC = {"x_amz_acl": "public-read"}


@pytest.fixture(scope="module")
def site(nodes):
    return site_with_own_secrets(nodes.proxy())


def permit(bucket, *more, denied=(), keys="*", **conditions):
    resources = [f"arn:aws:s3:::{bucket.name}", f"arn:aws:s3:::{bucket.name}/{keys}"]
    statements = [allow([f"s3:{action}" for action in (*DOCUMENTED, *more)], resources)]
    statements += [deny([f"s3:{action}" for action in denied], resources, **conditions)] if denied else []
    senders = {"AWS": ["arn:aws:iam::alt:user/guest", "arn:aws:iam::main:user/member"]}
    bucket.done("PUT", "policy", policy(*({**each, "Principal": senders} for each in statements)).encode(), key="")


def replicate_back(bucket):
    stored = replication_sysmeta(ReplicationRules([ReplicationRule("back", "source", "bucket")]), {})
    headers = {f"x-container-sysmeta-{name}": value for name, value in stored.items()}
    assert bucket.site.system.post(f"/v1/AUTH_main/{bucket.name}", headers).status == 204


def is_public(bucket):
    return bucket.site.s3(None, "GET", f"/{bucket.name}/k").status == 200


def later(version, **attributes):
    at = Timestamp(version.last_change.ticks + 1)
    return replace(version, is_update=True, **{name: Stamped(value, at) for name, value in attributes.items()})


def public_acl(site):
    return ReplicaBucket(site).put(**PUBLIC).acl.value


def new_metadata(version):
    return replace(version, metadata={"a": "b"}, metadata_changed=Timestamp(version.last_change.ticks + 1))


def removal(version):
    return ObjectVersion("k", version.id, Timestamp(version.last_change.ticks + 1), VersionKind.REMOVAL)


CHANGES = {
    "acl": (lambda site, version: later(version, acl=public_acl(site)), "PutObjectAcl"),
    "tags": (lambda site, version: later(version, tags="a=b"), "PutObjectTagging"),
    "metadata": (lambda site, version: new_metadata(version), "PutObject"),
    "removal": (lambda site, version: removal(version), "DeleteObject"),
}


@pytest.mark.long
@pytest.mark.parametrize("mode", ["Enabled", ""])
@pytest.mark.parametrize("kind", CHANGES)
def test_the_targets_own_object_needs_the_permission_of_a_client(site, mode, kind):
    target, (change, action) = ReplicaBucket(site, mode), CHANGES[kind]
    own = target.put()
    if mode and action != "PutObject":
        action = action.replace("Object", "ObjectVersion")
    permit(target)

    assert target.take(target, change(site, own), who=SENDER) == ["refused"]

    assert (
        f"has not replicated the object that the target has under this key. The sender needs s3:{action}."
        in target.reasons[0]
    )
    assert target.source.versions("k") == [own]
    permit(target, action)
    assert target.take(target, change(site, own), who=SENDER) == ["applied"]


@pytest.mark.sampled
@pytest.mark.parametrize("kind", CHANGES)
def test_a_replica_is_changed_only_by_its_own_sender(site, kind):
    source, target = ReplicaBucket(site), ReplicaBucket(site)
    change = CHANGES[kind][0](site, version := source.put())
    permit(target)
    assert target.take(source, version, who=SENDER) == ["applied"]
    assert target.take(source, change, who=OTHER_SENDER) + target.take(source, change, who=SENDER) == [
        "refused",
        "applied",
    ]


@pytest.mark.long
@pytest.mark.parametrize("kind", CHANGES)
def test_a_key_that_the_target_replicates_takes_changes_back_except_for_a_wider_acl_and_a_deny(site, kind):
    target, (change, action) = ReplicaBucket(site), CHANGES[kind]
    own = target.put()
    replicate_back(target)
    permit(target, denied=[action])
    target.take(target, change(site, own), who=SENDER)
    assert target.source.versions("k") == [own]
    permit(target)
    assert target.take(target, change(site, own), who=SENDER) == ["refused" if kind == "acl" else "applied"]


@pytest.mark.long
def test_a_narrower_acl_travels_back(site):
    target = ReplicaBucket(site)
    own = target.put(**PUBLIC)
    replicate_back(target)
    permit(target)
    assert target.take(target, later(own, acl=""), who=SENDER) == ["applied"] and not is_public(target)


@pytest.mark.long
@pytest.mark.parametrize("mode", ["", "Suspended", "Enabled"])
def test_a_newer_replica_does_not_destroy_the_targets_own_object(site, mode):
    source, target = ReplicaBucket(site, mode and "Suspended"), ReplicaBucket(site, "")
    target.put(b"own")
    if mode:
        target.set_versioning(mode)
    permit(target)

    for change in (source.put(b"newer"), source.delete(), removal(source.put())):
        target.take(source, change, who=SENDER)
        assert "3" in [row[5] for row in target.history()[0]]

    permit(target, "PutObject", "DeleteObject", "DeleteObjectVersion")
    assert target.take(source, source.put(b"newest"), who=SENDER) == ["applied"]
    # With versions, the object has been kept under an id, so it is not the null version that is replaced.
    assert [row[5] for row in target.history()[0]] == (["6", "3"] if mode else ["6"])


@pytest.mark.long
@pytest.mark.parametrize("conditions", [{}, {"Condition": {"StringEquals": {"s3:x-amz-acl": "public-read"}}}])
def test_a_deny_of_acls_keeps_a_replica_private(site, conditions):
    source, target = ReplicaBucket(site), ReplicaBucket(site)
    permit(target, denied=["PutObjectAcl"], **conditions)
    assert target.take(source, source.put(**PUBLIC), who=SENDER) == ["applied"] and not is_public(target)
    permit(target)
    assert target.take(source, source.put(**PUBLIC), who=SENDER) == ["applied"] and is_public(target)


@pytest.mark.long
def test_a_deny_limits_the_retention_of_a_replica(site):
    source, target = ReplicaBucket(site, "Locked"), ReplicaBucket(site, "Locked")
    permit(target, denied=["PutObjectRetention"], Condition={"StringEquals": {"s3:object-lock-mode": "COMPLIANCE"}})
    until = {"x_amz_object_lock_retain_until_date": "2100-01-01T00:00:00Z"}
    versions = [source.put(x_amz_object_lock_mode=mode, **until) for mode in ("COMPLIANCE", "GOVERNANCE")]
    assert target.take(source, *versions, who=SENDER) == ["refused", "applied"]


@pytest.mark.sampled
@pytest.mark.parametrize("header", ["x_symlink_target", "x_object_manifest"])
def test_a_reference_stays_within_the_senders_prefix(site, header):
    source, target = ReplicaBucket(site), ReplicaBucket(site)
    target.put(b"secret", key="private/t")
    target.put(b"shared", key="in/t")
    permit(target, *(["GetObject", "PutObject"] if header == "x_object_manifest" else []), keys="in/*")

    def send(name):
        assert site.swift(OWNER, "PUT", f"/{source.name}/in/k", **{header: f"{target.name}/{name}"}).status == 201
        return target.take(source, source.source.versions("in/k")[-1], who=SENDER)

    assert send("private/t") + send("in/t") == ["refused", "applied"] and target.content("in/k") == b"shared"
    assert site.swift(OWNER, "PUT", f"/{target.name}/in/t", x_symlink_target=f"{target.name}/private/t").status == 201
    assert b"secret" not in site.swift(OWNER, "GET", f"/{target.name}/in/k").body
