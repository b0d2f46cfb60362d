"""objstore-reload PID: safely reloads the configuration of a server or daemon.

The command checks the configuration first and sends no signal if it is invalid. It then sends SIGHUP and waits until
new workers have replaced all old ones. No request is dropped.
"""

import argparse
import signal
import sys
from pathlib import Path

from objstore.admin.node.daemons import role_of
from objstore.cli.processes.targets import daemon_names
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cli.tool import tool_main, tool_parser
from objstore.cluster.local.servers import read_server
from objstore.runtime.config.server import ROLE_PORTS
from objstore.runtime.polling import polls
from objstore.runtime.process.table import TITLE, ProcessInfo, objstore_processes, read_process, signal_if

_EXAMPLE = """\
example:
  objstore-reload $(cat /var/run/swift/proxy-server.pid)

PID is the main process of the server or daemon, not one of its workers.
Exit codes: 0 new workers have taken over; 1 timeout, or no such process; 78 the configuration cannot be used.
"""
_POLL_S = 0.05


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser(
        "objstore-reload", "Check a server's configuration and reload it without dropping requests.", _EXAMPLE
    )
    parser.add_argument("pid", type=int, metavar="PID", help="process ID of a server or daemon")
    parser.add_argument(
        "-t",
        "--timeout",
        type=float,
        default=300.0,
        metavar="SECONDS",
        help="time to wait for the reload (default: 300)",
    )
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    server = read_process(arguments.pid)
    if server is None or not _is_server(server):
        raise CommandError(f"pid {arguments.pid}: not a server or daemon that was started by its command", code=FAILED)
    conf = Path(server.title.split(" ", 3)[3])
    read_server(conf, server.role if server.role in ROLE_PORTS else role_of(server.role), "-")
    before = _children(server.pid)
    if not signal_if(server.pid, signal.SIGHUP, lambda process: process.title == server.title):
        raise CommandError(f"pid {server.pid}: the process has exited", code=FAILED)
    for _ in polls(arguments.timeout, _POLL_S):
        now = _children(server.pid)
        if now and not now & before:
            terminal.say(f"{server.role}: reloaded ({conf})")
            return OK
        if read_process(server.pid) is None:
            raise CommandError(f"{server.role}: exited during the reload; see its log", code=FAILED)
    terminal.report_problem(f"{server.role}: not reloaded after {arguments.timeout:g} s; see its log")
    return FAILED


def _is_server(process: ProcessInfo) -> bool:
    """Returns whether the process is the parent of a server's or daemon's workers and was not started by `objstore
    up`."""
    words = process.title.split(" ", 3)
    is_known = process.role in (*ROLE_PORTS, *daemon_names())
    if not is_known or len(words) != 4 or words[0] != TITLE or words[2] != "-":
        return False
    parent = read_process(process.parent_pid)
    return parent is None or not parent.role


def _children(pid: int) -> set[int]:
    return {each.pid for each in objstore_processes() if each.parent_pid == pid}


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
