"""objstore-orphans: lists objstore processes on this node that nothing manages.

A process is managed if it descends from a process that a pid file names, that runs in a systemd service, or that is the
supervisor of `objstore up`. A process that runs a single pass (--once) also counts as managed. Every other process with
an objstore title is an orphan, which was started by hand or has lost its pid file.
"""

import argparse
import signal
import sys
from collections.abc import Collection, Sequence
from pathlib import Path

from objstore.cli.processes.control import DEFAULT_RUN_DIR
from objstore.cli.processes.listing import hours, print_processes
from objstore.cli.terminal import FAILED, OK, Terminal
from objstore.cli.tool import tool_main, tool_parser
from objstore.runtime.process.pid_files import pids_in
from objstore.runtime.process.table import ONCE, ProcessInfo, indexed, objstore_processes, root_of, signal_if

_EXAMPLE = """\
examples:
  objstore-orphans                  list orphans that have run for at least a day
  objstore-orphans -a 2 -k TERM     terminate orphans that have run for at least two hours

Exit codes: 0 success; 1 a process could not be signalled.
"""
_SUPERVISOR = "supervisor"


def _parser() -> argparse.ArgumentParser:
    parser = tool_parser("objstore-orphans", "List unmanaged objstore processes on this node.", _EXAMPLE)
    parser.add_argument(
        "-a", "--age", type=hours, default=24.0, metavar="HOURS", help="minimum age in hours (default: 24)"
    )
    parser.add_argument("-k", "--kill", type=_signal, metavar="SIGNAL", help="send them this signal: TERM, 15, …")
    parser.add_argument("-w", "--wide", action="store_true", help="do not truncate lines at 80 characters")
    parser.add_argument(
        "-r",
        "--run-dir",
        type=Path,
        default=DEFAULT_RUN_DIR,
        metavar="DIR",
        help=f"directory of the pid files (default: {DEFAULT_RUN_DIR})",
    )
    parser.add_argument("--json", action="store_true", help="print JSON")
    return parser


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    found = orphans(objstore_processes(), set(pids_in(arguments.run_dir)), arguments.age * 3600)
    print_processes(found, terminal, as_json=arguments.json, is_wide=arguments.wide)
    if arguments.kill is None:
        return OK
    return OK if all([_signalled(each, arguments.kill, terminal) for each in found]) else FAILED


def orphans(processes: Sequence[ProcessInfo], managed: Collection[int], age_s: float) -> list[ProcessInfo]:
    """Returns the unmanaged processes that are at least age_s old. `managed` holds the pids from the pid files."""
    by_pid = indexed(processes)
    return [
        each
        for each in processes
        if each.age_s >= age_s and not _is_managed(root_of(each, by_pid), managed) and not each.title.endswith(ONCE)
    ]


def _is_managed(root: ProcessInfo, managed: Collection[int]) -> bool:
    return (
        root.pid in managed
        or root.role == _SUPERVISOR
        or root.unit.startswith("objstore-")
        or root.title.endswith(ONCE)
    )


def _signalled(one: ProcessInfo, number: signal.Signals, terminal: Terminal) -> bool:
    """Sends the signal and returns whether it was delivered or the process had already exited."""
    try:
        signal_if(one.pid, number, lambda process: process.title == one.title)
    except PermissionError:
        terminal.report_problem(f"{one.pid}: the process belongs to another user; try as root")
        return False
    return True


def _signal(text: str) -> signal.Signals:
    try:
        return signal.Signals(int(text)) if text.isdigit() else signal.Signals[f"SIG{text.upper().removeprefix('SIG')}"]
    except KeyError, ValueError:
        raise argparse.ArgumentTypeError(f"{text!r}: expected a signal, such as TERM or 15") from None


main = tool_main(_parser, _run)

if __name__ == "__main__":
    sys.exit(main())
