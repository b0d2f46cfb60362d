"""REPLICATE: the requests of other nodes' replicators to container databases. See doc/formats/databases.md."""

from contextlib import suppress

from objstore.container.service import ContainerService
from objstore.core.errors import DomainError
from objstore.core.names import BackendPath
from objstore.core.wire.replication.replicate_database import FilePiece
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.replication.databases import receiver
from objstore.storage.db.container import shards
from objstore.storage.db.container.broker import ContainerBroker


def replicate(service: ContainerService, request: Request) -> Response:
    node = service.node
    response = receiver.replicate(
        node.databases, node.devices, node.clock, request, node.secrets, node.settings.fallocate_reserve
    )
    if response.status in (HTTPStatus.ACCEPTED, HTTPStatus.NO_CONTENT) and FilePiece.of(request.header) is None:
        with suppress(DomainError):
            _note_sharded(service, request.backend_path(3, 3))
    return response


def _note_sharded(service: ContainerService, path: BackendPath) -> None:
    """A shard that has caught up corrects its report at once, and a root that has learned of new counts sums them."""
    node = service.node
    broker = ContainerBroker(node.databases.at(node.devices.path(path.device), path.partition, path.account or ""))
    state = broker.state(fresh=False)
    if state.is_retired or not shards.is_root(state.info):
        service.note_change(path._replace(account=state.info.account, container=state.info.container), broker)
