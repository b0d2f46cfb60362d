"""What every command that may change a cluster's directory has in common."""

import os
from collections.abc import Callable
from pathlib import Path

from objstore.admin.node.durable_changes import changes_on_drives
from objstore.cli.terminal import FAILED, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.recovery.etc_files import NotCopied
from objstore.runtime.disk import presence
from objstore.runtime.process import control, lock
from objstore.runtime.process.current import acting_as


def run_change(run: Callable[[], int], swift_dir: Path, terminal: Terminal) -> int:
    """Runs a command as the user of the servers, who must be able to read what it writes. Then it waits until the
    drives have the change."""
    directory = ClusterDirectory(swift_dir.parent)
    if directory.etc != swift_dir:
        return run()
    try:
        with acting_as(_file_of_servers(directory)), changes_on_drives(directory, terminal.report_problem):
            return run()
    except NotCopied as error:
        raise CommandError(str(error), code=FAILED) from None


def _file_of_servers(directory: ClusterDirectory) -> os.stat_result | None:
    """Returns the status of a file that belongs to the user of the servers, if root needs to know and there is one."""
    if os.geteuid() != 0:
        return None
    if not lock.is_held(directory.run):
        return directory.swift_conf.stat()
    # Servers that run as root can use another user's directory. A file system without sockets has no real owners.
    socket = directory.run / control.SOCKET_NAME
    return socket.stat() if presence.exists(socket) else None
