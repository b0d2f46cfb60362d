"""The implementation of the server commands: it checks one ini file, listens, and forks and supervises the workers.

The commands are meant for a service manager. They log to standard error (or log_file) and send READY=1 and RELOADING=1
to systemd. SIGHUP reloads the file without dropping a request. After SIGTERM, requests have graceful_timeout seconds to
finish.
"""

import argparse
import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TextIO

from objstore.admin.node.assembly import complete_pipeline
from objstore.admin.node.serve import open_log, programs, tls_context
from objstore.cli.cluster.options import owner_key
from objstore.cli.terminal import CommandError, Terminal, run_command
from objstore.cluster.health.preflight import erasure_problems, ring_problems
from objstore.cluster.local.servers import ServerFile, read_server
from objstore.core.upgrade_steps import REQUIRED_STEPS
from objstore.migrate.upgrade.machine import Machine, refuse_exemptions, refuse_old_drives
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.server import ROLE_PORTS
from objstore.runtime.process import current
from objstore.runtime.process.supervisor import AddressNotUp, CannotStart, Supervisor, SupervisorOptions
from objstore.runtime.process.worker import EX_TEMPFAIL, Program

_EPILOG = """\
example:
  objstore-{role} /etc/swift/{role}.conf

Signals: SIGTERM stops the server; SIGHUP reloads the configuration.
Exit codes: 0 stopped on request; 75 the machine does not have bind_ip at present; 78 the configuration cannot be used
(one line per problem).
"""


def run_server(
    role: str,
    argv: Sequence[str] | None,
    stdout: TextIO | None,
    stderr: TextIO | None,
    environ: Mapping[str, str] | None,
) -> int:
    """Runs the command objstore-<role> and returns the exit code."""
    assert role in ROLE_PORTS
    terminal = Terminal(stdout or sys.stdout, stderr or sys.stderr, os.environ if environ is None else environ)
    parser = argparse.ArgumentParser(
        prog=f"objstore-{role}",
        description="Run the server's workers on one shared port, configured by an ini file or a conf.d directory.",
        epilog=_EPILOG.format(role=role),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("conf", metavar="CONF", type=Path, help="an ini file, or a directory of *.conf files")
    arguments = parser.parse_args(list(sys.argv[1:] if argv is None else argv))
    return run_command(lambda: _serve(role, arguments.conf.resolve(), terminal.environ), terminal)


def _serve(role: str, path: Path, environ: Mapping[str, str]) -> int:
    if role == "proxy-server":
        owner_key.hold(owner_key.chosen_pair(environ))
    try:
        return _supervise(role, path)
    except AddressNotUp as error:
        advice = "if the address has changed for good, correct bind_ip; for a member, see: objstore node address --help"
        raise CommandError(*error.lines, advice, code=EX_TEMPFAIL) from None
    except CannotStart as error:
        raise CommandError(*error.lines) from None


def _supervise(role: str, path: Path) -> int:
    """Runs the supervisor and returns its exit code. Raises ConfigError or CannotStart."""
    first = _checked(path, role)
    current.set_title(role, "-", str(path))

    def plan() -> list[Program]:
        try:
            return programs([_checked(path, role)])
        except ConfigError as error:
            raise CannotStart([str(problem) for problem in error.problems]) from None

    grace_s = first.settings.graceful_timeout
    options = SupervisorOptions(str(path), grace_s, grace_s, user=first.settings.user if os.geteuid() == 0 else "")
    open_log(first, None)
    return Supervisor(plan, options, say=lambda text: None).run()


def _checked(path: Path, role: str) -> ServerFile:
    """Reads the server's file and checks it together with swift.conf and the rings.

    Raises ConfigError or CannotStart.
    """
    server = read_server(path, role, "-")
    cluster = load_cluster(server.swift_dir)
    if role == "proxy-server":
        complete_pipeline(server.ini)
        lines = [*erasure_problems(cluster), *ring_problems(cluster, [])]
        if cluster.upgrade_steps and not cluster.upgrade_steps >= REQUIRED_STEPS:
            lines.append(f"the upgrade has not ended; continue it with: {Machine.at(server.swift_dir).command}")
        if lines:
            raise CannotStart(lines)
    else:
        refuse_old_drives(server)
    refuse_exemptions(server.swift_dir)
    tls_context(server)
    return server
