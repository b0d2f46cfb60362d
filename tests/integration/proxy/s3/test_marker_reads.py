"""A delete marker is no object, whatever range or condition a read of it has."""

import pytest

from tests.support.lifecycle import LifecycleWorld


@pytest.mark.parametrize("headers", [{}, {"range": "bytes=5-9"}, {"if-none-match": "*"}, {"if-match": '"other"'}])
def test_a_read_of_a_delete_marker_by_its_id_is_refused(nodes, headers):
    world = LifecycleWorld(nodes)
    bucket = world.bucket(versioning="Enabled")
    marker = world.s3("DELETE", bucket, "k").headers["x-amz-version-id"]

    assert world.s3.swift.get(f"/v1/AUTH_a/{bucket}/k", headers, query=f"version-id={marker}").status == 404
    assert world.s3("GET", bucket, "k", query={"versionId": marker}, headers=headers).status == 405
