"""REPLICATE: the requests of other nodes' replicators to account databases. See doc/formats/databases.md."""

from objstore.account.service import AccountService
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.replication.databases import receiver


def replicate(service: AccountService, request: Request) -> Response:
    node = service.node
    return receiver.replicate(
        node.databases, node.devices, node.clock, request, node.secrets, node.settings.fallocate_reserve
    )
