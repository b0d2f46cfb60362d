"""A key has at most one null version, whichever API writes it."""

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
    assert world.s3("GET", bucket, query={"versions": ""}).texts("VersionId") == ["null", kept]
