"""The settings combine_servers and share_processes, with which `objstore up` runs its programs in fewer processes.

Only programs of one node are combined, so that stopping or reloading a node affects the same programs as without the
settings. The proxy, the console and the steps of ring changes count as one node.
"""

from __future__ import annotations

from collections.abc import Sequence

from objstore.cluster.local.servers import ServerFile
from objstore.config.server import CLIENT_FACING_ROLES, ROLE_PORTS
from objstore.node import daemons, steps
from objstore.runtime.process.combined import combined
from objstore.runtime.process.worker import Program

_ALL_ROLES = (*ROLE_PORTS, daemons.ROLE, steps.ROLE)
"""The programs that share a process with share_processes. The first one that a node has is the host."""
_SERVER_ROLES = tuple(role for role in ROLE_PORTS if role not in CLIENT_FACING_ROLES)
"""The same for combine_servers, with which no background work shares an event loop with the requests for data."""


def arranged(programs: Sequence[Program], servers: Sequence[ServerFile]) -> list[Program]:
    """Returns the programs, combined as the proxy's file specifies. Additional workers keep their own processes."""
    roles = _shared_roles(servers)
    by_node: dict[str, list[Program]] = {}
    separate = []
    for program in programs:
        if program.role in roles and program.index == 0:
            by_node.setdefault(program.node, []).append(program)
        else:
            separate.append(program)
    groups = (sorted(group, key=lambda program: roles.index(program.role)) for group in by_node.values())
    return [*map(combined, groups), *separate]


def _shared_roles(servers: Sequence[ServerFile]) -> tuple[str, ...]:
    for server in servers:
        if server.role == "proxy-server" and server.settings.share_processes:
            return _ALL_ROLES
        if server.role == "proxy-server" and server.settings.combine_servers:
            return _SERVER_ROLES
    return ()
