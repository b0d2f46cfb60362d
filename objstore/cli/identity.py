"""Gives a server process its cluster identity and, for a storage server, the checks of requests and drives."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

from objstore.cluster.identity import identity_of, storage_identity
from objstore.cluster.servers import ServerFile
from objstore.config.cluster import load_cluster
from objstore.config.server import FOR_PEOPLE
from objstore.core.errors import DeviceUnavailable
from objstore.http.environ import WSGIApp
from objstore.http.peer_identity import calling_as
from objstore.middleware.identity_gate import IdentityGate
from objstore.runtime.at_once import within
from objstore.runtime.devices import Devices

LABEL_S = 1.0
"""How long the start of a server waits for its drives to be checked. A slower drive does not hold it up."""


@contextmanager
def server_identity(server: ServerFile) -> Iterator[Callable[[WSGIApp], WSGIApp]]:
    """Build the server's application inside the block, and wrap it with the yielded function. Raises ConfigError."""
    cluster = load_cluster(server.swift_dir)
    if server.role in FOR_PEOPLE:
        with calling_as(identity_of(cluster)):
            yield lambda app: app
        return
    with storage_identity(server, cluster) as guard:
        # Label the drives now: one that has never served a request must be recognised in another's place, too.
        devices = Devices(server.devices, server.settings.mount_check)
        within({name: partial(_check, devices, name) for name in guard.places.current.own_names}, LABEL_S)
        yield partial(IdentityGate, secrets=cluster.secrets, places=guard.places)


def _check(devices: Devices, name: str) -> None:
    with suppress(DeviceUnavailable):
        devices.path(name)
