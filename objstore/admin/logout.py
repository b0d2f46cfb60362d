"""Ends a session of the browser console on every node, by an entry of the cluster's configuration.

Each node has that configuration in a file, so sessions can be checked while the drives cannot be read, which is when an
operator needs the console most. A node that has missed a logout catches up before it serves (node/config_follower.py).

While the register cannot be written, the entry goes to the nodes directly, and they store it there later. Nothing then
orders two logouts, so each one checks that the nodes' replies include it, and otherwise repeats itself on top of them.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from functools import partial, reduce

from objstore.admin.configuration.replica import locked_replica, self_correcting, send_to_others
from objstore.authz.console_sessions import LOGOUTS_ENTRY, ConsoleSession, LogoutList
from objstore.cluster.agent.rpc import REQUEST_TIMEOUT_S
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.configuration.record import read_record
from objstore.cluster.directory import ClusterDirectory
from objstore.proxy.register import RegisterUnavailable

_AUTHOR = "the console"
_ATTEMPTS = 3


def log_out(directory: ClusterDirectory, session: ConsoleSession) -> list[str]:
    """Returns the names of the nodes that have not confirmed the logout and may still accept the session.

    Raises DomainError, ConfigError or OSError.
    """
    of_others = ClusterConfig()
    for _ in range(_ATTEMPTS):
        config, is_in_register = _store(directory, session, of_others)
        replies, silent = send_to_others(directory, config, REQUEST_TIMEOUT_S)
        configs = {name: reply.config or ClusterConfig() for name, reply in replies.items()}
        lacking = {name for name, each in configs.items() if _changes(session, each)}
        if not lacking:
            break
        of_others = reduce(ClusterConfig.merged, configs.values())
    catching_up = self_correcting(directory, config, silent) if silent and is_in_register else set()
    return sorted(lacking | (silent.keys() - catching_up))


def _store(
    directory: ClusterDirectory, session: ConsoleSession, of_others: ClusterConfig
) -> tuple[ClusterConfig, bool]:
    """Applies the logout to this node. Returns its configuration, and whether the register has that too."""
    with locked_replica(directory) as replica:
        if of_others.entries:
            replica.files.apply(of_others)
        try:
            return replica.synchronize(_AUTHOR, partial(_changes, session)).config, True
        except RegisterUnavailable:
            config = read_record(directory).config
            changed = config.changed(_changes(session, config), _AUTHOR, int(time.time()))
            return replica.files.apply(changed).config, False


def _changes(session: ConsoleSession, config: ClusterConfig) -> Mapping[str, str]:
    logouts = LogoutList.load(config.value(LOGOUTS_ENTRY))
    return {} if logouts.has(session) else {LOGOUTS_ENTRY: logouts.with_ended(session).dump()}
