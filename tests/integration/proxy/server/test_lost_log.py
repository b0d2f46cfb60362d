"""A replica that has lost its packed log does not help an outdated replica to a majority."""

import shutil

import pytest

from tests.support.storage_nodes import STRONG, StorageNodes

CONTAINER, PATH = "/v1/AUTH_a/c", "/v1/AUTH_a/c/o"


@pytest.mark.parametrize("is_restarted", [True, False], ids=["stopped", "running"])
def test_a_read_fails_instead_of_missing_an_acknowledged_write(tmp_path, is_restarted):
    with StorageNodes(tmp_path, nodes=3, **STRONG) as nodes:
        assert nodes.proxy().put(CONTAINER).status == 201
        nodes.refuses = lambda kind, node, environ: (kind, node) == ("object", 0)
        assert nodes.proxy().put(PATH, body=b"acknowledged").status == 201
        if is_restarted:
            nodes.cut(1, "object", restart=True)
        shutil.rmtree(nodes.device_root(1) / "sd1/objects/packed")
        nodes.refuses = lambda kind, node, environ: (kind, node) == ("object", 2)
        nodes.cut(2, "object", restart=True)
        assert [nodes.proxy().get(PATH).status for _ in range(3)] == [503] * 3
        nodes.refuses = lambda kind, node, environ: False
        assert nodes.proxy().get(PATH).body == b"acknowledged"
