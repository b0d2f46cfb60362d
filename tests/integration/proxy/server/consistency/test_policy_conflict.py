"""A container's PUT that is refused because of its storage policy changes nothing."""

from tests.support.storage_nodes import StorageNodes

CONTAINER = "/v1/AUTH_a/c"
COLOUR = "x-container-meta-colour"


def test_a_replica_that_lacks_the_container_does_not_store_the_refused_put(tmp_path):
    with StorageNodes(tmp_path, 3, consistency="strong") as nodes:
        nodes.refuses = lambda kind, node, _: (kind, node) == ("container", 0)
        assert nodes.proxy().put(CONTAINER).status == 201
        nodes.refuses = lambda *_: False
        assert nodes.proxy().put(CONTAINER, {"X-Storage-Policy": "silver", COLOUR: "red"}).status == 409
        nodes.refuses = lambda kind, node, _: (kind, node) == ("container", 2)
        found = nodes.proxy().get(CONTAINER).headers
        assert (found["x-storage-policy"], found.get(COLOUR)) == ("gold", None)
