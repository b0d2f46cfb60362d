"""The multipart uploads on a drive that OpenStack Swift itself has written, after their conversion."""

import json
import shutil
from functools import partial

import pytest

from objstore.migrate.upgrade.pending_files import merge_pending_files
from objstore.migrate.upgrade.uploads import convert_uploads
from tests.clients import swift_peer
from tests.clients.swift_peer import ACCOUNT, KEY, USER
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support import storage_nodes
from tests.support.old_uploads import KnownUpload
from tests.support.ports import PortBlock
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import wanted

pytestmark = [pytest.mark.cluster, pytest.mark.long]

BODIES = {1: b"aaaa", 2: b"bb", 10: b"c"}
TYPED = {"content-type": "a/b", "x-amz-meta-who": "me", "cache-control": "no-store"}


def begin(swift, key, headers):
    """Returns the id of a new upload with BODIES, and the ETags of its parts."""
    (upload,) = swift.ask("POST", f"/bucket/{key}?uploads", headers=headers).texts("UploadId")
    put = partial(swift.ask, "PUT")
    return upload, {
        number: put(f"/bucket/{key}?partNumber={number}&uploadId={upload}", body).headers["etag"]
        for number, body in BODIES.items()
    }


@pytest.fixture
def written(tmp_path):
    """Swift's drive, and its uploads by key."""
    ports = PortBlock()
    try:
        with swift_peer.running(tmp_path / "peer", ports, "") as peer:
            swift = Client(("127.0.0.1", peer.port), Signer(USER, KEY))
            assert swift.ask("PUT", "/bucket").status == 200
            uploads = {key: begin(swift, key, TYPED) for key in ("dir/open", "complete")}
            uploads |= {key: begin(swift, key, {}) for key in ("aborted", "untyped")}
            upload, parts = uploads["complete"]
            assert swift.ask("POST", f"/bucket/complete?uploadId={upload}", wanted(parts)).status == 200
    finally:
        ports.release()
    return tmp_path / "peer" / "devices" / "d1", {key: upload for key, (upload, _) in uploads.items()}


def test_swifts_uploads_are_completed_read_and_deleted(written, tmp_path, monkeypatch):
    drive, ids = written
    monkeypatch.setattr(storage_nodes, "SWIFT_CONF", swift_peer.SWIFT_CONF)
    monkeypatch.setattr(storage_nodes, "PART_POWER", 3)
    (tmp_path / "ours").mkdir()
    with storage_nodes.StorageNodes(tmp_path / "ours", nodes=1) as nodes:
        shutil.copytree(drive, nodes.device_root(0) / "sd0", dirs_exist_ok=True)
        merge_pending_files(nodes.device_root(0) / "sd0")
        s3 = S3Site(nodes.proxy(), ACCOUNT, min_segment_size="1")
        copied = []
        assert convert_uploads(s3.swift.app, ACCOUNT, "bucket", lambda _, size: copied.append(size)) == []
        assert (len(copied), sum(copied)) == (9, 21)
        uploads = {key: KnownUpload(s3, "bucket", key, upload) for key, upload in ids.items()}
        listed = s3.request("GET", "/bucket", "uploads").texts("UploadId")
        assert listed == [ids["aborted"], ids["dir/open"], ids["untyped"]]
        for key in ("dir/open", "untyped"):
            assert uploads[key].list_parts().texts("PartNumber") == ["1", "2", "10"]
            assert uploads[key].put(2, b"BB").status == 200
            assert [uploads[key].complete().status, uploads[key].complete().status] == [200, 200]
            assert s3("GET", "bucket", key).body == b"aaaaBBc"
        assert s3("HEAD", "bucket", "dir/open").headers.items() >= TYPED.items()
        assert s3("HEAD", "bucket", "untyped").headers["content-type"].endswith("/octet-stream")

        assert s3("GET", "bucket", "complete", query={"partNumber": "2"}).body == b"bb"
        asked = {"x-amz-object-attributes": "ObjectParts"}
        attributes = s3("GET", "bucket", "complete", query={"attributes": ""}, headers=asked)
        assert attributes.texts("Size") == ["4", "2", "1"] and s3.deleted_later == []
        assert s3("DELETE", "bucket", "complete").status == 204
        rows = json.loads(s3.swift.get(f"/v1/{ACCOUNT}/bucket+segments", query="format=json").body)
        assert s3.deleted_later == [("bucket+segments", row["name"]) for row in rows] and len(rows) == 3
        assert uploads["aborted"].abort().status == 204 and len(s3.deleted_later) == 6
