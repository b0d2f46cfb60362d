"""Objects between one block and the packing threshold, through a proxy and real servers."""

import random

import pytest

from objstore.core.policy import PACKED_BYTES_MAX, ErasureScheme
from tests.support.bit_rot import flip_bit
from tests.support.storage_nodes import StorageNodes, eventually

PATH = "/v1/AUTH_a/c/o"
BODY = random.Random(1).randbytes(2 * PACKED_BYTES_MAX + 5000)


@pytest.fixture(params=[None, ErasureScheme(2, 2)], ids=["replicas", "2+2"])
def nodes(request, tmp_path):
    with StorageNodes(tmp_path, 4 if request.param else 3, scheme=request.param, consistency="strong") as running:
        running.proxy().put(PATH.removesuffix("/o"))
        yield running


@pytest.mark.sampled
def test_each_drive_packs_its_share_up_to_the_threshold(nodes):
    proxy, largest = nodes.proxy(), PACKED_BYTES_MAX * (2 if nodes.scheme else 1)
    for size in (65_537, 300_001, largest, largest + 5000):
        body = BODY[-size:]
        assert proxy.put(PATH, body=body).status == 201
        assert len(list(nodes.directory.rglob("*.data"))) == (nodes.node_count if size > largest else 0)
        assert proxy.get(PATH).body == body
        for first, last in ((0, 0), (65_000, 65_536), (size // 2 - 1, size // 2), (7, size - 1)):
            assert proxy.get(PATH, {"Range": f"bytes={first}-{last}"}).body == body[first : last + 1]
        several = proxy.get(PATH, {"Range": "bytes=60000-60099,-100"}).body
        assert body[60_000:60_100] in several and body[-100:] in several


def test_a_damaged_record_is_quarantined_and_the_read_succeeds(nodes):
    proxy, body = nodes.proxy(), BODY[:900_000]
    assert proxy.put(PATH, body=body).status == 201
    volume = next(each for each in nodes.directory.rglob("*.v1") if body[200_000:200_100] in each.read_bytes())
    flip_bit(volume, offset=volume.read_bytes().index(body[200_000:200_100]))

    def is_quarantined():
        assert nodes.proxy().get(PATH, {"Range": "bytes=199000-299999"}).body == body[199_000:300_000]
        return list(nodes.directory.rglob("*.record"))

    eventually(is_quarantined, "a read has met the damage")
    assert proxy.get(PATH).body == body
