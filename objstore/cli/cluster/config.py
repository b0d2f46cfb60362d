"""objstore config check|samples: checks a configuration without starting anything, or locates the sample files."""

from __future__ import annotations

import argparse
from pathlib import Path

from objstore.cli.terminal import EX_CONFIG, OK, USAGE, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import read_server
from objstore.config.server import ROLE_PORTS
from objstore.config.shipped_files import shipped_directory
from objstore.node.checks import all_problems

EXAMPLE = """\
example:
  objstore config check ~/cluster
  objstore config check /etc/swift/proxy-server.conf
  objstore config samples       print the directory with the sample configuration, systemd units and dashboards

Exit codes: 0 no problems found; 78 problems found, which are listed one per line.
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("action", choices=("check", "samples"))
    parser.add_argument(
        "path", metavar="DIR|FILE", type=Path, nargs="?", help="a cluster's directory, or one server's ini file"
    )


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    if (arguments.action == "check") == (arguments.path is None):
        raise CommandError("expected `objstore config check DIR|FILE` or `objstore config samples`", code=USAGE)
    if arguments.action == "check":
        return _check(arguments.path.expanduser().resolve(), terminal)
    samples = shipped_directory()
    if samples is None:
        raise CommandError("the sample files are missing from this installation; install objstore again")
    terminal.say(str(samples))
    return OK


def _check(path: Path, terminal: Terminal) -> int:
    directory = ClusterDirectory(path)
    if path.is_dir() and directory.exists:
        lines, notes = all_problems(directory)
        for line in lines:
            terminal.report_problem(line)
        for note in notes:
            terminal.say(f"note: {note}")
        if lines:
            return EX_CONFIG
        terminal.say(f"{path}: no problems found")
        return OK
    role = next((role for role in ROLE_PORTS if path.name.startswith(role)), None)
    if role is None:
        raise CommandError(f"{path}: expected a cluster's directory or a file named {', '.join(ROLE_PORTS)}.conf")
    for note in read_server(path, role, "-").notes:
        terminal.say(f"note: {note}")
    terminal.say(f"{path}: no problems found")
    return OK
