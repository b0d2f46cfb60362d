"""The uploads in the directories of earlier releases can be continued and released after the upgrade."""

import json
from contextlib import ExitStack

import pytest

from objstore.cluster.local.identity import identity_of
from objstore.core.uploads import hidden_container
from objstore.http.client.peer_identity import calling_as
from objstore.proxy.server.app import app_factory
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.process import shutdown
from tests.promises.test_directories import NAMES
from tests.promises.upgraded import stored_cluster
from tests.support.cluster import until
from tests.support.old_uploads import KnownUpload
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import ProxyClient

pytestmark = [pytest.mark.cluster, pytest.mark.long]

ACCOUNT = "AUTH_s3"


@pytest.fixture(params=[name for name in NAMES if name.endswith("-features")])
def s3(request, tmp_path, directory_ports):
    """A proxy in this process, for a directory that has been upgraded."""
    cluster = stored_cluster(request.param, tmp_path)
    etc = cluster.directory.etc
    with cluster, ExitStack() as stack:
        stack.enter_context(calling_as(identity_of(load_cluster(etc))))
        stack.callback(shutdown.run, stack.enter_context(shutdown.collecting()))
        site = S3Site(ProxyClient(app_factory({"swift_dir": str(etc)})), ACCOUNT, min_segment_size="1")
        until(lambda: site.request("GET", "/uploads", "uploads").status == 200, "the uploads are listed")
        yield site


def test_the_open_upload_is_continued_and_the_completed_one_is_released(s3):
    upload = KnownUpload(s3, "uploads", "open", s3.request("GET", "/uploads", "uploads").text("UploadId"))
    assert upload.list_parts().texts("PartNumber") == ["1", "2"]
    assert [upload.put(2, b"new 2").status, upload.put(3, b"new 3").status] == [200, 200]
    assert [upload.complete().status, upload.complete().status] == [200, 200]
    assert s3("GET", "uploads", "open").body == b"part 1new 2new 3"

    assert s3("GET", "uploads", "complete", query={"partNumber": "2"}).body == b"part 2"
    wanted = {"x-amz-object-attributes": "ObjectParts"}
    assert s3("GET", "uploads", "complete", query={"attributes": ""}, headers=wanted).texts("Size") == ["6", "6"]
    assert s3.deleted_later == []
    assert s3("DELETE", "uploads", "complete").status == 204

    def names():
        path = f"/v1/{ACCOUNT}/{hidden_container('uploads')}"
        listing = s3.swift.get(path, {"x-backend-allow-reserved-names": "true"}, query="format=json")
        return {row["name"] for row in json.loads(listing.body) if upload.id not in row["name"]}

    # The cluster's own expirer may release the parts first.
    until(lambda: {name for _, name in s3.deleted_later} >= names(), "the old parts are released")
    assert s3("GET", "uploads", "open").body == b"part 1new 2new 3"
