"""The settings with which `objstore up` runs its programs in fewer processes.

    combine_servers    The storage servers of a node share a process.
    combine_daemons    The daemons of all nodes and the steps of ring changes share a process.
    share_processes    All programs of a node share a process. The proxy, the console and the steps count as one node.

With any of them, stopping a node stops the same programs as without. With the first two, background work still has its
own event loop and a lower priority, so it cannot delay a request.
"""

from collections.abc import Sequence
from pathlib import Path

from objstore.admin.node import daemons, steps
from objstore.cluster.local.servers import ServerFile
from objstore.runtime.config.server import CLIENT_FACING_ROLES, ROLE_PORTS
from objstore.runtime.process.combined import combined
from objstore.runtime.process.worker import Program

_ALL_ROLES = (*ROLE_PORTS, daemons.ROLE, steps.ROLE)
"""The programs that share a process with share_processes. The first one that a node has is the host."""
_SERVER_ROLES = tuple(role for role in ROLE_PORTS if role not in CLIENT_FACING_ROLES)
_BACKGROUND_ROLES = (daemons.ROLE, steps.ROLE)


def arranged(programs: Sequence[Program], servers: Sequence[ServerFile], log_directory: Path | None) -> list[Program]:
    """Returns the programs, combined as the proxy's file specifies. Raises ConfigError.

    log_directory: The directory of the log files. Without it, the daemons of different nodes are not combined.
    """
    settings = next((server.settings for server in servers if server.role == "proxy-server"), None)
    if settings is None:
        return list(programs)
    if settings.share_processes:
        return _by_node(programs, _ALL_ROLES)
    found = _by_node(programs, _SERVER_ROLES if settings.combine_servers else ())
    if not settings.combine_daemons or log_directory is None or all(each.role != daemons.ROLE for each in found):
        return found
    background = daemons.one_process([each for each in found if each.role in _BACKGROUND_ROLES], servers, log_directory)
    return [*(each for each in found if each.role not in _BACKGROUND_ROLES), background]


def _by_node(programs: Sequence[Program], roles: Sequence[str]) -> list[Program]:
    """Combines each node's programs that have these roles. Additional workers keep their own processes."""
    by_node: dict[str, list[Program]] = {}
    separate = []
    for program in programs:
        if program.role in roles and program.index == 0:
            by_node.setdefault(program.node, []).append(program)
        else:
            separate.append(program)
    groups = (sorted(group, key=lambda program: roles.index(program.role)) for group in by_node.values())
    return [*map(combined, groups), *separate]
