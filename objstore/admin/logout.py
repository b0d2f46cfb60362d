"""Ends a session of the browser console on every node, by an entry of the cluster's configuration.

Each node has that configuration in a file, so sessions can be checked while the drives cannot be read, which is when an
operator needs the console most. A node that has missed a logout catches up before it serves
(admin/node/config_follower.py).

While the register cannot be written, the entry goes to the nodes directly, and they store it there later. Nothing then
orders two logouts, so every merge of two configurations keeps those of both (cluster/configuration/document.py).
"""

import time
from collections.abc import Mapping
from functools import partial

from objstore.admin.configuration.replica import locked_replica, self_correcting, send_to_others
from objstore.cluster.agent.rpc import REQUEST_TIMEOUT_S
from objstore.cluster.configuration.console_sessions import LOGOUTS_ENTRY, ConsoleSession, LogoutList
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.configuration.record import read_record
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.server.register import RegisterUnavailable

_AUTHOR = "the console"


def log_out(directory: ClusterDirectory, session: ConsoleSession) -> list[str]:
    """Returns the names of the nodes that have not confirmed the logout and may still accept the session.

    Raises DomainError, ConfigError or OSError.
    """
    config, is_in_register = _store(directory, session)
    replies, silent = send_to_others(directory, config, REQUEST_TIMEOUT_S)
    lacking = {name for name, reply in replies.items() if _changes(session, reply.config or ClusterConfig())}
    catching_up = self_correcting(directory, config, silent) if silent and is_in_register else set()
    return sorted(lacking | (silent.keys() - catching_up))


def _store(directory: ClusterDirectory, session: ConsoleSession) -> tuple[ClusterConfig, bool]:
    """Applies the logout to this node. Returns its configuration, and whether the register has that too."""
    with locked_replica(directory) as replica:
        try:
            return replica.synchronize(_AUTHOR, partial(_changes, session)).config, True
        except RegisterUnavailable:
            config = read_record(directory).config
            changed = config.changed(_changes(session, config), _AUTHOR, int(time.time()))
            return replica.files.apply(changed).config, False


def _changes(session: ConsoleSession, config: ClusterConfig) -> Mapping[str, str]:
    logouts = LogoutList.load(config.value(LOGOUTS_ENTRY))
    return {} if logouts.has(session) else {LOGOUTS_ENTRY: logouts.with_ended(session).dump()}
