"""objstore-init SERVER… COMMAND: starts, stops and reports on the servers and daemons of a node.

The command is for nodes without a service manager. With systemd, the units in etc/systemd are the better choice. Each
process runs the server's own command in its own session and is recorded in a pid file. A signal is sent only if the pid
still belongs to the process that was started (runtime/process/pid_files.py).
"""

import argparse
import json
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from objstore.cli.processes import actions
from objstore.cli.processes.targets import GROUPS, ControlTarget, UnknownServer, parse_targets, pid_files
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cli.tool import tool_main, tool_parser
from objstore.runtime.process.pid_files import PidFile

_EXAMPLE = """\
examples:
  objstore-init all start                  start every server and daemon that has a configuration
  objstore-init object-server.2 reload     reload the server configured by /etc/swift/object-server/2.conf
  objstore-init 'object-*' stop --kill-wait 60
  objstore-init object-replicator once
  objstore-init rest status --json

commands:
  start           start, and wait until the process is ready
  no-wait         start without waiting
  no-daemon       start in the foreground
  once            run one pass of each daemon and wait for it
  stop, shutdown  stop after the requests in progress have finished
  kill            stop immediately
  restart         stop, then start
  status          show which processes are running; the exit code is 0 if all are
  reload, force-reload, reload-seamless
                  reload the configuration without dropping requests

Exit codes: 0 success; 1 an action failed or, for status, a process is not running; 2 usage error.
"""
_RELOADS = ("reload", "force-reload", "reload-seamless")
_COMMANDS = ("start", "stop", "shutdown", "kill", "restart", "status", "once", "no-daemon", "no-wait", *_RELOADS)
DEFAULT_RUN_DIR = Path("/var/run/swift")


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser("objstore-init", "Start and stop the servers and daemons of this node.", _EXAMPLE)
    parser.add_argument("servers", nargs="+", metavar="SERVER", help=f"{', '.join(GROUPS)}, a name, or a pattern")
    parser.add_argument("command", choices=_COMMANDS, metavar="COMMAND", help="see below")
    parser.add_argument(
        "-w", "--no-wait", action="store_true", help="do not wait for the process to become ready or to exit"
    )
    parser.add_argument("-o", "--once", action="store_true", help="run one pass of each daemon")
    parser.add_argument("-n", "--no-daemon", action="store_true", help="start in the foreground")
    parser.add_argument("-g", "--graceful", action="store_true", help="no effect, because every stop is graceful")
    parser.add_argument(
        "-c", "--config-num", type=_positive, metavar="N", help="use only the N-th configuration of each server"
    )
    parser.add_argument(
        "-k",
        "--kill-wait",
        type=_seconds,
        default=15.0,
        metavar="SECONDS",
        help="time to wait for a process to stop (default: 15)",
    )
    parser.add_argument(
        "--kill-after-timeout", action="store_true", help="kill processes that are still running after --kill-wait"
    )
    parser.add_argument(
        "-r",
        "--run-dir",
        type=Path,
        default=DEFAULT_RUN_DIR,
        metavar="DIR",
        help=f"directory of the pid files (default: {DEFAULT_RUN_DIR})",
    )
    parser.add_argument(
        "-d",
        "--swift-dir",
        type=Path,
        default=Path("/etc/swift"),
        metavar="DIR",
        help="configuration directory (default: /etc/swift)",
    )
    strictness = parser.add_mutually_exclusive_group()
    strictness.add_argument(
        "--strict",
        action="store_true",
        default=None,
        help="fail if a server has no configuration (default for explicit names)",
    )
    strictness.add_argument(
        "--non-strict",
        dest="strict",
        action="store_false",
        help="skip servers without a configuration (default for groups and patterns)",
    )
    parser.add_argument("--json", action="store_true", help="status: print JSON")
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    try:
        targets, is_by_name = parse_targets(arguments.servers)
    except UnknownServer as error:
        raise CommandError(str(error), code=USAGE) from None
    is_strict = is_by_name if arguments.strict is None else arguments.strict
    swift_dir, run_dir = arguments.swift_dir.resolve(), arguments.run_dir.resolve()
    found: list[PidFile] = []
    is_complete = True
    for target in targets:
        files = pid_files(target, swift_dir, run_dir, arguments.config_num)
        found += files
        if not files and is_strict:
            is_complete = False
            terminal.report_problem(_missing(target, swift_dir))
    if not found:
        raise CommandError(f"{swift_dir}: no configuration found for the specified servers", code=FAILED)
    is_done = _command(arguments)(found, arguments, terminal)
    return OK if is_done and is_complete else FAILED


_Command = Callable[[Sequence[PidFile], argparse.Namespace, Terminal], bool]


def _command(arguments: argparse.Namespace) -> _Command:
    """Returns the command's handler. `once`, `no-daemon` and `no-wait` are variants of start, like the options."""
    return _TABLE.get(arguments.command, _start)


def _start(files: Sequence[PidFile], arguments: argparse.Namespace, terminal: Terminal) -> bool:
    command = arguments.command
    how = actions.StartOptions(
        is_once=arguments.once or command == "once",
        is_foreground=arguments.no_daemon or command == "no-daemon",
        waits=not (arguments.no_wait or command == "no-wait"),
    )
    return actions.start(files, how, arguments.run_dir.resolve(), terminal)


def _stop(files: Sequence[PidFile], arguments: argparse.Namespace, terminal: Terminal) -> bool:
    wait_s = 0.0 if arguments.no_wait else arguments.kill_wait
    return actions.stop(files, wait_s, arguments.kill_after_timeout, terminal)


def _restart(files: Sequence[PidFile], arguments: argparse.Namespace, terminal: Terminal) -> bool:
    is_stopped = actions.stop(files, arguments.kill_wait, arguments.kill_after_timeout, terminal)
    return is_stopped and _start(files, arguments, terminal)


def _kill(files: Sequence[PidFile], arguments: argparse.Namespace, terminal: Terminal) -> bool:
    return actions.kill(files, arguments.kill_wait, terminal)


def _reload(files: Sequence[PidFile], arguments: argparse.Namespace, terminal: Terminal) -> bool:
    return actions.reload(files, terminal)


def _status(files: Sequence[PidFile], arguments: argparse.Namespace, terminal: Terminal) -> bool:
    rows = []
    for file in files:
        process = file.process()
        pid = process.pid if process is not None else None
        age_s = round(process.age_s) if process is not None else None
        rows.append({"server": file.server, "conf": str(file.conf), "pid": pid, "age_s": age_s})
    if arguments.json:
        terminal.say(json.dumps(rows, indent=2))
    else:
        for row in rows:
            state = f"running ({row['pid']} - {row['conf']})" if row["pid"] else f"not running ({row['conf']})"
            terminal.say(f"{row['server']} {state}")
    return all(row["pid"] for row in rows)


_TABLE: Mapping[str, _Command] = {
    "stop": _stop,
    "shutdown": _stop,
    "kill": _kill,
    "restart": _restart,
    "status": _status,
    **dict.fromkeys(_RELOADS, _reload),
}


def _missing(target: ControlTarget, swift_dir: Path) -> str:
    number = f" number {target.number}" if target.number else ""
    return f"{target.server}: no configuration{number} in {swift_dir}"


def _positive(text: str) -> int:
    value = int(text)
    if value < 1:
        raise ValueError(text)
    return value


def _seconds(text: str) -> float:
    value = float(text)
    if not 0 <= value <= 86_400:
        raise ValueError(text)
    return value


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
