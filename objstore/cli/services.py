"""The commands that run one server or daemon from its ini file, such as objstore-proxy-server.

Each row below is the target of a console script in pyproject.toml. The scripts in bin/ and objstore-init start the same
commands as `python -m objstore.cli.services NAME ARGUMENTS`.
"""

import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TextIO

from objstore.cli.terminal import USAGE
lazy from objstore.cli.daemon import run_daemon
lazy from objstore.cli.server import run_server


@dataclass(frozen=True, slots=True)
class ServiceCommand:
    """The command objstore-<name>."""

    name: str
    is_daemon: bool = False

    def __call__(
        self,
        argv: Sequence[str] | None = None,
        *,
        stdout: TextIO | None = None,
        stderr: TextIO | None = None,
        environ: Mapping[str, str] | None = None,
    ) -> int:
        """Runs the server or daemon and returns the exit code."""
        if self.is_daemon:
            return run_daemon(self.name, argv, stdout, stderr, environ)
        return run_server(self.name, argv, stdout, stderr, environ)


proxy_server = ServiceCommand("proxy-server")
account_server = ServiceCommand("account-server")
container_server = ServiceCommand("container-server")
object_server = ServiceCommand("object-server")
console = ServiceCommand("console")

account_auditor = ServiceCommand("account-auditor", is_daemon=True)
account_reaper = ServiceCommand("account-reaper", is_daemon=True)
account_replicator = ServiceCommand("account-replicator", is_daemon=True)
account_upload_reaper = ServiceCommand("account-upload-reaper", is_daemon=True)
container_auditor = ServiceCommand("container-auditor", is_daemon=True)
container_lifecycle = ServiceCommand("container-lifecycle", is_daemon=True)
container_mover = ServiceCommand("container-mover", is_daemon=True)
container_copier = ServiceCommand("container-copier", is_daemon=True)
container_notifier = ServiceCommand("container-notifier", is_daemon=True)
container_reconciler = ServiceCommand("container-reconciler", is_daemon=True)
container_replicator = ServiceCommand("container-replicator", is_daemon=True)
container_sharder = ServiceCommand("container-sharder", is_daemon=True)
container_sync = ServiceCommand("container-sync", is_daemon=True)
container_updater = ServiceCommand("container-updater", is_daemon=True)
object_auditor = ServiceCommand("object-auditor", is_daemon=True)
object_expirer = ServiceCommand("object-expirer", is_daemon=True)
object_reconstructor = ServiceCommand("object-reconstructor", is_daemon=True)
object_replicator = ServiceCommand("object-replicator", is_daemon=True)
object_updater = ServiceCommand("object-updater", is_daemon=True)

SERVICES = {command.name: command for command in list(globals().values()) if isinstance(command, ServiceCommand)}


def main(argv: Sequence[str]) -> int:
    """Runs the command that the first argument names, and returns its exit code."""
    if not argv or argv[0] not in SERVICES:
        print(f"usage: python -m objstore.cli.services {{{','.join(SERVICES)}}} CONF", file=sys.stderr)
        return USAGE
    return SERVICES[argv[0]](argv[1:])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
