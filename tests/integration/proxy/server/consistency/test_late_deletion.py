"""A container's DELETE that was refused has no effect if a slow replica applies it afterwards."""

from objstore.proxy.server.consistency.container_write import ContainerWrites
from objstore.runtime import green
from objstore.storage.db.container.broker import ContainerBroker
from tests.integration.proxy.server.consistency.test_container_deletion import COLOUR, CONTAINER, send_row
from tests.support.storage_nodes import STRONG, StorageNodes, eventually


def test_a_refused_deletion_is_undone_if_a_replica_has_not_responded(tmp_path, monkeypatch):
    with StorageNodes(tmp_path, 3, **STRONG) as nodes:
        proxy = nodes.proxy()
        proxy.put(CONTAINER, {COLOUR: "blue"})
        send, delete, resume, applied = ContainerWrites.send, ContainerBroker.delete, green.Future(), []

        def first_server_lags(kind, node, environ):
            if (kind, node, environ["REQUEST_METHOD"]) == ("container", 0, "DELETE"):
                resume.wait()
                return False
            return (kind, node) == ("container", 0)

        def send_after_late_row(self, request, method, *args):
            if method == "DELETE":
                nodes.refuses = first_server_lags
                send_row(proxy)
            return send(self, request, method, *args)

        monkeypatch.setattr(ContainerWrites, "send", send_after_late_row)
        monkeypatch.setattr(ContainerBroker, "delete", lambda *a, **k: applied.append(delete(*a, **k)) or applied[-1])
        assert proxy.delete(CONTAINER).status == 409
        resume.set()
        eventually(lambda: len(applied) == 3, "the slow replica has applied the DELETE")
        nodes.refuses = lambda kind, node, _: (kind, node) == ("container", 2)
        found = nodes.proxy().get(CONTAINER)
        assert (found.status, found.headers.get(COLOUR)) == (200, "blue")
