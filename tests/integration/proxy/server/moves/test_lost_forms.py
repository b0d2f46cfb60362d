"""A key whose copies are all lost can be written and deleted while its bucket moves between policies."""

from contextlib import closing

import pytest

from objstore.core.entries import entry_name
from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import Timestamp
from objstore.ring.formats.ring_file import load
from objstore.ring.part_powers import part_powers
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.engines import EngineContext, engines_for
from tests.support.moves import ACCOUNT, MoveWorld
from tests.support.storage_nodes import StorageNodes

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
LAYOUTS = {"single": {"nodes": 1}, "replicas": {}, "2+2": {"scheme": ErasureScheme(2, 2)}}


def quarantine(nodes, bucket, name, version=None):
    name = entry_name(name, Timestamp.parse(version)) if version else name
    cluster, ring = load_cluster(nodes.directory), load(nodes.directory / "object.ring.gz")
    hash_hex = cluster.secrets.hash_path(ACCOUNT, bucket, name)
    partition, powers = ring.partition(bytes.fromhex(hash_hex)), part_powers(nodes.directory, cluster.policies)
    for node in ring.primaries(partition):
        devices = Devices(nodes.device_root(node.id), False)
        context = EngineContext(devices, cluster.secrets, SystemClock(), Fs(), part_power=powers)
        address = ObjectAddress(f"sd{node.id}", str(partition), 0, f"/{ACCOUNT}/{bucket}/{name}", hash_hex)
        assert engines_for(cluster.policies, context)[0].quarantine(address)


@pytest.mark.long_except("single")
@pytest.mark.parametrize("layout", LAYOUTS)
def test_a_put_or_a_delete_replaces_a_lost_object(tmp_path, layout):
    with StorageNodes(tmp_path, **LAYOUTS[layout]) as nodes, closing(MoveWorld(nodes)) as world:
        proxy, path = world.proxy, world.proxy.new_container()
        bucket = path.rpartition("/")[2]
        for name in ("put", "deleted"):
            assert proxy.put(f"{path}/{name}", body=b"old").status == 201
            quarantine(nodes, bucket, name)
        world.start(bucket, "silver")
        world.advance(bucket)
        refused = proxy.get(f"{path}/put"), proxy.post(f"{path}/put"), proxy.put(f"{path}/put", {"if-none-match": "*"})
        assert [each.status for each in refused] == [503] * 3
        assert (proxy.put(f"{path}/put", body=b"new").status, proxy.get(f"{path}/put").body) == (201, b"new")
        assert (proxy.delete(f"{path}/deleted").status, proxy.get(f"{path}/deleted").status) == (204, 404)
        world.finish(bucket)
        assert (world.holders(bucket, "put"), world.holders(bucket, "deleted")) == (["silver"], [])


def upload_in_parts(s3, bucket, key, body):
    upload = {"uploadId": s3("POST", bucket, key, query={"uploads": ""}).text("UploadId")}
    etag = s3("PUT", bucket, key, query={**upload, "partNumber": "1"}, body=body).headers["etag"]
    part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
    return s3(
        "POST", bucket, key, query=upload, body=f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode()
    )


@pytest.mark.parametrize("is_moving", [False, True], ids=["resting", "moving"])
@pytest.mark.parametrize("is_versioned", [False, True], ids=["plain", "versioned"])
@pytest.mark.long_except("single-plain-resting", "single-versioned-moving")
@pytest.mark.parametrize("layout", LAYOUTS)
def test_every_write_of_s3_replaces_a_lost_object(tmp_path, layout, is_versioned, is_moving):
    with StorageNodes(tmp_path, **LAYOUTS[layout]) as nodes, closing(MoveWorld(nodes)) as world:
        s3, bucket, keys = world.s3, world.s3.bucket(), ("put", "parts", "deleted")
        if is_versioned:
            assert s3("PUT", bucket, query={"versioning": ""}, body=VERSIONING).status == 200
        for key in keys:
            version = s3("PUT", bucket, key, body=b"old").headers.get("x-amz-version-id")
            quarantine(nodes, bucket, key, version)
        if is_moving:
            world.start(bucket, "silver")
            world.advance(bucket)
        assert [s3("GET", bucket, key).status for key in keys] == [503] * 3
        assert s3("PUT", bucket, "put", headers={"If-None-Match": "*"}).status == 503
        written = s3("PUT", bucket, "put", body=b"new"), upload_in_parts(s3, bucket, "parts", b"new")
        assert [each.status for each in (*written, s3("DELETE", bucket, "deleted"))] == [200, 200, 204]
        assert [s3("GET", bucket, key).body for key in keys[:2]] == [b"new"] * 2
        assert s3("GET", bucket, "deleted").status == 404
        assert s3("GET", bucket, query={"uploads": ""}).texts("Key") == []
