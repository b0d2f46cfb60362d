"""The response to a container's DELETE that only a minority of the replicas applies."""

from tests.support.storage_nodes import StorageNodes

CONTAINER = "/v1/AUTH_a/c"


def test_a_deletion_that_reads_do_not_see_is_not_acknowledged(tmp_path):
    with StorageNodes(tmp_path, 3, consistency="strong") as nodes:
        proxy = nodes.proxy()
        proxy.put(CONTAINER)

        def refuses(kind, node, environ):
            """Only the first server applies the DELETE, and it fails afterwards."""
            if kind != "container" or not nodes.asked("container", "DELETE"):
                return False
            return (environ["REQUEST_METHOD"] == "DELETE") != (node == 0)

        nodes.refuses = refuses
        assert (proxy.delete(CONTAINER).status, nodes.proxy().head(CONTAINER).status) == (503, 204)
