"""Lowering the format gives an open upload with a replaced part the marker that release 0.5 relies on."""

import pytest

from objstore.admin.configuration.lowering import LoweringUnfinished, lower_through_servers
from objstore.config.cluster import load_cluster
from objstore.core.uploads import replaced_marker_name
from tests.integration.s3.operations.multipart.test_endings import site_of
from tests.integration.s3.operations.multipart.test_multipart import md5
from tests.support.s3_uploads import Upload, behind, wanted
from tests.support.storage_nodes import StorageNodes

pytestmark = pytest.mark.long


def put(s3, upload, body):
    assert s3.request("PUT", "/bucket/k", f"partNumber=1&uploadId={upload.id}", body=body).status == 200


def test_only_an_upload_with_a_replaced_part_gets_the_marker(tmp_path):
    with StorageNodes(tmp_path, nodes=3, stored_format=6) as nodes:
        s3 = site_of(nodes)
        assert s3("PUT", "bucket").status == 200
        replaced, plain = Upload(s3, "bucket"), Upload(s3, "bucket")
        for upload, body in ((replaced, b"old"), (replaced, b"new"), (plain, b"only")):
            put(s3, upload, body)
        before = set(behind(s3, "bucket"))
        with pytest.raises(LoweringUnfinished, match="its server still has stored_format = 6"):
            lower_through_servers(load_cluster(nodes.directory))

        conf = nodes.directory / "swift.conf"
        conf.write_text(conf.read_text().replace("stored_format = 6", "stored_format = 5"))
        for node in range(3):
            nodes.stop(node)
            nodes.start(node)
        cluster, s3 = load_cluster(nodes.directory), site_of(nodes)
        assert lower_through_servers(cluster) > 0 and lower_through_servers(cluster) == 0
        assert set(behind(s3, "bucket")) - before == {replaced_marker_name(replaced.id)}
        assert s3.request("POST", "/bucket/k", f"uploadId={replaced.id}", body=wanted({1: md5(b"new")})).status == 200
        assert s3("GET", "bucket", "k").body == b"new"
