"""Versioned keys stay readable while only one of their drives has them, and the others are being filled."""

import shutil

import pytest

from tests.support.entries import VersionedBucket
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import StorageNodes
from tests.support.sync_states import make_stale


@pytest.mark.long_except("0")
@pytest.mark.parametrize("intact", range(3))
def test_two_replaced_drives_do_not_deny_a_key(tmp_path, intact):
    with StorageNodes(tmp_path, nodes=3) as nodes:
        bucket = VersionedBucket(S3Site(nodes.proxy())).set_versioning()
        first = bucket.put("k", b"first")
        bucket.put("k", b"second")
        bucket.put("deleted", b"first")
        bucket.delete("deleted")
        for number in set(range(3)) - {intact}:
            drive = nodes.device_root(number) / f"sd{number}"
            shutil.rmtree(drive / "objects")
            make_stale(drive, ["objects"])
        assert (bucket.read("k"), bucket.read("k", first), bucket.read("deleted")) == (b"second", b"first", 404)
