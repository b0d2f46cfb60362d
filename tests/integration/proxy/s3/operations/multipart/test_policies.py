"""Range reads and replacements of multipart objects, on every kind of storage policy."""

import random
from contextlib import nullcontext

import pytest

from objstore.core.policy import ErasureScheme
from objstore.core.uploads import part_name
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import Upload, to_go
from tests.support.storage_nodes import StorageNodes

CLUSTERS = {"replicas": {}, "2+2": {"scheme": ErasureScheme(2, 2)}}
WRITES = {"DELETE": ("DELETE", 0), "small PUT": ("PUT", 3), "large PUT": ("PUT", 3 << 20)}


@pytest.fixture(scope="module", params=CLUSTERS)
def nodes(request, tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), **CLUSTERS[request.param]) as running:
        yield running


@pytest.mark.sampled
@pytest.mark.parametrize("has_channels", [True, False], ids=["records", "HTTP"])
@pytest.mark.parametrize("write", WRITES)
def test_the_parts_of_a_replaced_object_are_queued(nodes, tmp_path, write, has_channels):
    with nullcontext(nodes) if has_channels else StorageNodes(tmp_path, scheme=nodes.scheme) as running:
        if not has_channels:
            running.decline_write_channels()
        s3 = S3Site(running.proxy())
        bucket, (method, size) = s3.bucket(), WRITES[write]
        upload = Upload(s3, bucket)
        upload.put(1, b"part")
        assert upload.complete().status == 200
        assert s3(method, bucket, "k", body=b"x" * size).status < 300
        assert to_go(s3, bucket) == [part_name(upload.id, 1)]


@pytest.mark.sampled
def test_a_range_is_right_whether_or_not_it_also_lies_within_the_manifest(nodes):
    s3, body = S3Site(nodes.proxy(), min_segment_size="1"), random.Random(1).randbytes(1_500_000)
    bucket = s3.bucket()
    upload = Upload(s3, bucket)
    upload.put(1, body[:1_200_000])
    upload.put(2, body[1_200_000:])
    assert upload.complete().status == 200
    for wanted, span in {
        "5-20": slice(5, 21),
        "1199990-1200009": slice(1199990, 1200010),
        "-7": slice(-7, None),
    }.items():
        reply = s3("GET", bucket, "k", headers={"range": f"bytes={wanted}"})
        assert (reply.status, reply.body) == (206, body[span])
