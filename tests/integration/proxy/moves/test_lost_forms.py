"""A key whose copies are all lost can be written and deleted while its bucket moves between policies."""

from contextlib import closing

import pytest

from objstore.config.cluster import load_cluster
from objstore.core.policy import ErasureScheme
from objstore.ring.formats.ring_file import load
from objstore.ring.part_powers import part_powers
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.engines import EngineContext, engines_for
from tests.support.moves import ACCOUNT, MoveWorld
from tests.support.storage_nodes import PACKED, StorageNodes

LAYOUTS = {"single": {"nodes": 1}, "replicas": {}, "2+2": {"scheme": ErasureScheme(2, 2)}}


def quarantine(nodes, bucket, name):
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
    with StorageNodes(tmp_path, silver_engine=PACKED, **LAYOUTS[layout]) as nodes, closing(MoveWorld(nodes)) as world:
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
