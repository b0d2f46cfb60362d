"""Stores rows without objects in the containers of system accounts, with the quorum of any other container."""

from collections.abc import Sequence

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.http.headers import title
from objstore.core.wire.container_update import ContainerUpdate, update_request
from objstore.http.wsgi.environ import Environ
from objstore.proxy.server.headers import trace_headers
from objstore.proxy.server.services import Services, uses_replication
from objstore.proxy.server.write.update_targets import plan_without_targets


def store_rows(services: Services, environ: Environ, rows: Sequence[ContainerUpdate]) -> int:
    """Stores rows of one container, and returns the status, which is 202 if a quorum has them."""
    headers, body = update_request(rows)
    place = services.container_place(rows[0].account, rows[0].container)
    lines = [
        ("Host", "localhost"),
        *((title(name), value) for name, value in headers.items()),
        ("Content-Length", str(len(body))),
        *trace_headers(environ),
    ]
    plan = plan_without_targets(BackendRequest("UPDATE", place.path, lines, body))
    return services.write(place, plan, use_replication=uses_replication(environ)).status
