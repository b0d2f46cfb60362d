"""objstore-agent DIR: runs the agent of a node whose servers and daemons are started separately, as by systemd.

`objstore up DIR` runs the same agent itself. This command is meant for a service manager. It logs to standard error and
sends READY=1, RELOADING=1 and watchdog notifications to systemd.
"""

import argparse
import logging
import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TextIO

from objstore.admin.node import agent
from objstore.admin.node.secret_files import repair_modes
from objstore.cli.cluster.arguments import directory_of
from objstore.cli.terminal import CommandError, Terminal, run_command
from objstore.cluster.directory import MEMBERS_FILE, ClusterDirectory
from objstore.cluster.local.missing_addresses import missing_addresses
from objstore.runtime.process import current
from objstore.runtime.process.supervisor import AddressNotUp, CannotStart, Supervisor, SupervisorOptions
from objstore.runtime.process.worker import EX_TEMPFAIL, Program
from objstore.runtime.telemetry import logs

_EPILOG = """\
example:
  objstore-agent /var/lib/objstore      after `objstore join ... --no-up` has made this machine a node

Signals: SIGTERM stops the agent; SIGHUP restarts it with the current files.
Exit codes: 0 stopped on request; 75 the machine does not have the node's address at present; 78 DIR is not a node of a
multi-machine cluster, or its files cannot be used.
"""


def main(
    argv: Sequence[str] | None = None,
    *,
    stdout: TextIO | None = None,
    stderr: TextIO | None = None,
    environ: Mapping[str, str] | None = None,
) -> int:
    """Serves until SIGTERM and returns the exit code."""
    terminal = Terminal(stdout or sys.stdout, stderr or sys.stderr, os.environ if environ is None else environ)
    parser = argparse.ArgumentParser(
        prog="objstore-agent",
        description=(
            "Run a node's agent, which manages members, rings and drives for the ring coordinator and for operators."
        ),
        epilog=_EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("directory", metavar="DIR", type=Path, help="the node's directory")
    arguments = parser.parse_args(list(sys.argv[1:] if argv is None else argv))
    return run_command(lambda: _serve(directory_of(arguments)), terminal)


def _serve(directory: ClusterDirectory) -> int:
    def plan() -> list[Program]:
        program = agent.program(directory, is_alone=True)
        if program is None:
            raise CannotStart(
                [
                    f"{directory.etc / MEMBERS_FILE} is missing, so {directory.root} is not a node of a "
                    "multi-machine cluster; see: objstore join --help"
                ]
            )
        return [program]

    current.set_title(agent.ROLE, "-", str(directory.root))
    logs.log_to_stderr()
    for message in repair_modes(directory):
        logging.getLogger("objstore.agent").warning("%s", message)
    try:
        # rsync keeps its lock files here. `objstore up` creates this directory itself.
        directory.run.mkdir(mode=0o700, parents=True, exist_ok=True)
        # The daemons' systemd units may write to these directories but cannot create them.
        for node in directory.node_names():
            directory.cache(node).mkdir(parents=True, exist_ok=True)
        return Supervisor(plan, SupervisorOptions(str(directory.root)), say=lambda text: None).run()
    except OSError as error:
        raise CommandError(f"{error.filename}: cannot be created ({error.strerror})") from None
    except AddressNotUp as error:
        remedies = (each.remedy for each in missing_addresses(directory, ()))
        raise CommandError(*error.lines, *remedies, code=EX_TEMPFAIL) from None
    except CannotStart as error:
        raise CommandError(*error.lines) from None


if __name__ == "__main__":
    sys.exit(main())
