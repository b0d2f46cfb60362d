"""The context that a daemon's factory receives: the daemon's settings and its node.

    @reads(ObjectUpdaterSettings)
    def factory(context: DaemonContext[ObjectUpdaterSettings]) -> ObjectUpdater: ...

A factory is an entry point of the group objstore.daemon (pyproject.toml). The entry point's name is also the name of
the ini section and of the command. The settings class derives from DaemonSettings. A factory must not open anything
that a forked child cannot share.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from objstore.backend.daemon.settings import DaemonSettings
from objstore.http.wsgi.environ import WSGIApp
from objstore.runtime.clock import Clock
from objstore.runtime.config.cluster import Cluster
from objstore.runtime.disk.devices import Devices


class PipelineOf(Protocol):
    def __call__(
        self, path: str, filters: Sequence[str] = (), without: Sequence[str] = (), *, decrypts: bool = False
    ) -> WSGIApp: ...


@dataclass(frozen=True)
class DaemonContext[S: DaemonSettings]:
    """The dependencies of a daemon.

    name: The daemon's name.
    cluster: The content of swift.conf and the location of the rings.
    devices: The node's drives.
    address: The IP address and port of the server whose ini file configures the daemon. The rings identify that
    server's drives by it. 0.0.0.0 stands for every address of this node.
    section: Returns the keys of another section of that file, or {} if there is no such section.
    pipeline: Builds an in-process proxy for daemons that act as clients (http/wsgi/internal_client.py), or raises
    ConfigError.
    user_pipeline: Builds an in-process proxy with the node's auth filters, which serves only to look up users.

    The argument `path` of pipeline() names an internal-client.conf. If it is "", the pipeline of the daemon's own file
    is used, or the bare proxy if that file has none. `filters` lists required filters, outermost first, which are added
    with their defaults unless the file names them. `without` lists filters that the pipeline must not have. With
    `decrypts`, a daemon without a pipeline of its own gets the encryption filters of the node's proxy.
    """

    name: str
    settings: S
    cluster: Cluster
    devices: Devices
    address: tuple[str, int]
    clock: Clock
    section: Callable[[str], Mapping[str, str]]
    pipeline: PipelineOf
    user_pipeline: Callable[[], WSGIApp] | None = None
