"""The setting share_processes, with which `objstore up` runs a small store in few processes.

The programs are combined by node, so that stopping or reloading a node affects the same programs as without the
setting. The proxy, the console and the steps of ring changes count as one node.
"""

from __future__ import annotations

from collections.abc import Sequence

from objstore.cluster.local.servers import ServerFile
from objstore.config.server import ROLE_PORTS
from objstore.node import daemons, steps
from objstore.runtime.process.combined import combined
from objstore.runtime.process.worker import Program

_ROLES = (*ROLE_PORTS, daemons.ROLE, steps.ROLE)
"""The programs that can share a process. The first one that a node has is the host."""


def arranged(programs: Sequence[Program], servers: Sequence[ServerFile]) -> list[Program]:
    """Returns the programs, combined if the proxy's file asks for it. Additional workers keep their own processes."""
    if not any(server.role == "proxy-server" and server.settings.share_processes for server in servers):
        return list(programs)
    by_node: dict[str, list[Program]] = {}
    separate = []
    for program in programs:
        if program.role in _ROLES and program.index == 0:
            by_node.setdefault(program.node, []).append(program)
        else:
            separate.append(program)
    groups = (sorted(group, key=lambda program: _ROLES.index(program.role)) for group in by_node.values())
    return [*map(combined, groups), *separate]
