"""A proxy inside a command or the console, which reads and writes the records that no client can name."""

import logging

from objstore.cluster.local.identity import identity_of
from objstore.http.client.peer_identity import calling_as
from objstore.proxy.server.app import ProxyApp, make_services
from objstore.proxy.server.settings import ProxySettings
from objstore.runtime.config.cluster import Cluster

_QUIET = logging.Logger("objstore.internal_proxy", logging.CRITICAL)
"""The caller reports the outcome once, instead of each refused connection."""


def internal_proxy(cluster: Cluster) -> ProxyApp:
    """Returns a proxy without filters. The caller collects and runs its shutdown hooks. Raises RingFileError."""
    settings = ProxySettings.from_pairs({"read_local_drives": "no"})[0].of_cluster(cluster.is_strong)
    with calling_as(identity_of(cluster)):
        return ProxyApp(make_services(cluster, settings, {}, _QUIET))
