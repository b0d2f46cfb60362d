"""Ends a session of the browser console on every node, by an entry of the cluster's configuration.

Each node has that configuration in a file, so sessions can be checked while the drives cannot be read, which is when an
operator needs the console most. A node that has missed a logout catches up before it serves (node/config_follower.py).
"""

from __future__ import annotations

from collections.abc import Mapping

from objstore.admin.configuration.replica import locked_replica, self_correcting, send_to_others
from objstore.authz.console_sessions import LOGOUTS_ENTRY, ConsoleSession, LogoutList
from objstore.cluster.agent.rpc import REQUEST_TIMEOUT_S
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.directory import ClusterDirectory


def log_out(directory: ClusterDirectory, session: ConsoleSession) -> list[str]:
    """Returns the names of the nodes that have not confirmed the logout and may still accept the session.

    Raises DomainError, ConfigError or OSError.
    """

    def changes(config: ClusterConfig) -> Mapping[str, str]:
        logouts = LogoutList.load(config.value(LOGOUTS_ENTRY))
        return {} if logouts.has(session) else {LOGOUTS_ENTRY: logouts.with_ended(session).dump()}

    with locked_replica(directory) as replica:
        config = replica.synchronize("the console", changes).config
    _, silent = send_to_others(directory, config, REQUEST_TIMEOUT_S)
    return sorted(silent.keys() - self_correcting(directory, config, silent)) if silent else []
