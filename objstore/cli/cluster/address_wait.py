"""The step of `objstore up` that waits for the node's addresses, which may come up after it, as after a power cut."""

from objstore.admin.node.formation import in_child_process
from objstore.cli.terminal import OK, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.missing_addresses import MissingAddress, missing_addresses
from objstore.cluster.local.servers import scan_servers
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.polling import polls
from objstore.runtime.process import lock
from objstore.runtime.process.worker import EX_TEMPFAIL

WAIT_S = 60.0
"""It is shorter than the 90 s that systemd allows a start. The service manager then starts the node again."""
_RETRY_S = 0.5


def wait_for_addresses(directory: ClusterDirectory, terminal: Terminal, *, has_console: bool) -> bool:
    """Returns True once the machine has all addresses, or False if it was told to stop. Raises CommandError.

    The node is not locked meanwhile, and its files are read again, so `objstore node address` ends the wait too.
    """

    def missing() -> list[MissingAddress]:
        try:
            servers = [server for server in scan_servers(directory) if has_console or server.role != "console"]
        except ConfigError:  # The check of the whole configuration reports this.
            return []
        return list(missing_addresses(directory, servers))

    def wait() -> int:
        for _ in polls(WAIT_S, _RETRY_S):
            if not (lock.is_held(directory.run) or missing()):
                break
        return OK

    if not (found := missing()):
        return True
    for each in found:
        terminal.report_problem(f"waiting up to {WAIT_S:.0f} s: {each.problem}; {each.remedy}")
    if in_child_process(wait) is None:
        return False
    if found := missing():
        raise CommandError(*(f"cannot listen: {each.problem}; {each.remedy}" for each in found), code=EX_TEMPFAIL)
    return True
