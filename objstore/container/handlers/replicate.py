"""REPLICATE: the requests of other nodes' replicators to container databases. See doc/formats/databases.md."""

from __future__ import annotations

from objstore.container.service import ContainerService
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.replication.databases import receiver


def replicate(service: ContainerService, request: Request) -> Response:
    node = service.node
    return receiver.replicate(
        node.databases, node.devices, node.clock, request, node.secrets, node.settings.fallocate_reserve
    )
