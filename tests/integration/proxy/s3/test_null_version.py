"""A key has at most one null version, whichever API writes it."""

import json

import pytest

from tests.support.lifecycle import LifecycleWorld
from tests.support.object_lock import versioning


@pytest.mark.parametrize("null_is_marker", [False, True])
def test_a_swift_put_replaces_the_null_version_while_versioning_is_suspended(nodes, null_is_marker):
    world = LifecycleWorld(nodes)
    bucket = world.bucket()
    world.put(bucket, "k", b"from before versioning")
    world.s3("PUT", bucket, query={"versioning": ""}, body=versioning("Enabled"))
    kept = world.s3("PUT", bucket, "k", body=b"kept").headers["x-amz-version-id"]
    world.s3("PUT", bucket, query={"versioning": ""}, body=versioning("Suspended"))
    if null_is_marker:
        world.s3("DELETE", bucket, "k")

    assert world.s3.swift.put(f"/v1/AUTH_a/{bucket}/k", body=b"new").status == 201
    listed = world.s3("GET", bucket, query={"versions": ""}).texts("VersionId")
    if not null_is_marker:  # A noncurrent null version stays under its timestamp.
        assert world.s3("GET", bucket, "k", query={"versionId": listed.pop()}).body == b"from before versioning"
    assert listed == ["null", kept]


def test_a_condition_applies_to_the_null_version_under_its_timestamp(nodes):
    world = LifecycleWorld(nodes)
    bucket, swift = world.bucket(), world.s3.swift
    world.put(bucket, "k", b"old")
    world.set_versioning(bucket, "Enabled")
    world.put(bucket, "k", b"new")
    old = json.loads(swift.get(f"/v1/AUTH_a/{bucket}", query="versions&format=json").body)[-1]
    path, query = f"/v1/AUTH_a/{bucket}/k", f"version-id={old['version_id']}"
    assert [swift.get(path, {"if-match": etag}, query=query).status for etag in (old["hash"], "0" * 32)] == [200, 412]
