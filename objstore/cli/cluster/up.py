"""objstore up DIR: creates a cluster if there is none, and runs it until Ctrl-C or in the background."""

from __future__ import annotations

import argparse
import contextlib
import logging
import os
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from objstore.admin.node_removal import mark_earlier_removals
from objstore.cli.cluster import init, log_options, tls_options, traffic
from objstore.cli.cluster.arguments import add_directory, directory_of
from objstore.cli.cluster.banner import banner
from objstore.cli.cluster.ring_changes import as_command_errors
from objstore.cli.terminal import EX_CONFIG, OK, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.setup import console_file
from objstore.cluster.setup.init import InitError, check_directory
from objstore.cluster.state.members import MembersError
from objstore.config.errors import ConfigError
from objstore.node import agent, daemons, rsync_daemon, steps
from objstore.node.checks import check_cluster_directory
from objstore.node.serve import programs
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import current, detach, lock
from objstore.runtime.process.supervisor import CannotStart, Supervisor, SupervisorOptions
from objstore.runtime.process.worker import Program
from objstore.runtime.telemetry import logs

EXAMPLE = """\
example:
  objstore up ~/cluster                                 four nodes, three replicas, http://127.0.0.1:8080
  objstore up ~/cluster --nodes 1 --replicas 1 --port 8081 --detach

Existing data is never overwritten. If DIR already contains a cluster, up starts it with its data, users and keys, and
ignores the options that describe a new cluster. SIGHUP reloads the configuration without dropping requests.
"""
_GRACE_S = 1.3
_log = logging.getLogger("objstore.up")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_directory(parser)
    parser.add_argument("--detach", action="store_true", help="continue in the background once all servers are ready")
    parser.add_argument("--show-key", action="store_true", help="print the user's key even if this is not a terminal")
    parser.add_argument(
        "--no-daemons", action="store_true", help="run only the servers, without replication or other background repair"
    )
    parser.add_argument("--no-console", action="store_true", help="do not start the browser console")
    tls_options.add_arguments(parser)
    log_options.add_arguments(parser)
    init.add_plan_arguments(parser)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    tls_options.check(arguments)
    with log_options.applied(arguments, directory_of(arguments)):
        return _run(arguments, terminal)


def _run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory = directory_of(arguments)
    if not directory.exists:
        init.make(directory, arguments)
    _check_writable(directory)
    if arguments.encrypt_traffic:
        traffic.warn_if_unencrypted(directory, terminal)
    if lock.is_held(directory.run):
        terminal.say(f"{directory.root}: already running; see: objstore status {directory.root}")
        return OK
    with as_command_errors():
        RingCoordinator(directory.etc).repair()
    mark_earlier_removals(directory)
    has_daemons, has_console = not arguments.no_daemons, not arguments.no_console
    if has_console:
        _make_console(directory, terminal)
    tls_options.apply(directory, arguments)
    shows_key = arguments.show_key or terminal.shows_secrets

    def greet() -> None:
        for line in banner(
            directory, terminal.environ, shows_key=shows_key, is_detached=arguments.detach, has_console=has_console
        ):
            terminal.say_if_open(line)

    if not arguments.detach:
        hangup_stops = sys.stdin is not None and sys.stdin.isatty()
        outcome = _Foreground(terminal.say_if_open, greet)
        return supervise(
            directory, outcome, hangup_stops=hangup_stops, has_daemons=has_daemons, has_console=has_console
        )
    code = detach.detach(
        lambda reporter: supervise(directory, _Background(reporter), has_daemons=has_daemons, has_console=has_console),
        terminal.report_problem,
        directory.log / "stderr.log",
    )
    if code == OK:
        greet()
    return code


@dataclass(frozen=True, slots=True)
class _Foreground:
    """The output of a foreground run, which goes to the terminal for as long as the supervisor lives."""

    say: Callable[[str], None]
    ready: Callable[[], None]

    def failed(self, lines: Sequence[str]) -> int:
        raise CommandError(*lines)

    def forked(self) -> None:
        pass


@dataclass(frozen=True, slots=True)
class _Background:
    """The output of a detached run.

    It goes to the waiting command until the cluster is ready, and then only to the log.
    """

    reporter: detach.Reporter

    def say(self, text: str) -> None:
        self.reporter.say(text)

    def ready(self) -> None:
        self.reporter.done(OK)

    def failed(self, lines: Sequence[str]) -> int:
        for line in lines:
            self.reporter.say(line)
        return EX_CONFIG

    def forked(self) -> None:
        self.reporter.hang_up()


def supervise(
    directory: ClusterDirectory,
    outcome: _Foreground | _Background,
    *,
    hangup_stops: bool = False,
    has_daemons: bool = True,
    has_console: bool = True,
) -> int:
    """Runs all servers and daemons of a directory until they are stopped, and returns the exit code."""
    held = lock.take(directory.run)
    if held is None:
        return outcome.failed([f"{directory.root}: another supervisor has just started here"])
    current.set_title("supervisor", "-", str(directory.root))
    logs.log_to_file(directory.log_file("supervisor", "-"))

    def plan() -> list[Program]:
        servers, lines, notes = check_cluster_directory(directory)
        if lines:
            raise CannotStart(lines)
        for note in notes:
            _log.warning("%s", note)
        if not has_console:
            servers = [server for server in servers if server.role != "console"]
        try:
            background = daemons.node_programs(servers, directory.log) if has_daemons else []
            rsync = rsync_daemon.program(directory, servers)
            agent_program = agent.program(directory)
            # Without the daemons no data moves, so a next step would never become due.
            steps_program = steps.program(directory) if has_daemons else None
            extra = [each for each in (rsync, agent_program, steps_program) if each is not None]
            return [*programs(servers, directory.log, directory.request_history), *background, *extra]
        except ConfigError as error:
            raise CannotStart([str(problem) for problem in error.problems]) from None

    def ready() -> None:
        _log.info("ready")
        outcome.ready()

    supervisor = Supervisor(
        plan,
        SupervisorOptions(str(directory.root), _GRACE_S, run_directory=directory.run, hangup_stops=hangup_stops),
        # The supervisor also logs everything that it says.
        say=(lambda text: None) if logs.is_streamed() else outcome.say,
        on_ready=ready,
        on_fork=lambda program: outcome.forked(),
    )
    try:
        return supervisor.run()
    except CannotStart as error:
        return outcome.failed(error.lines)
    finally:
        os.close(held)


def _make_console(directory: ClusterDirectory, terminal: Terminal) -> None:
    """Creates the console's configuration if it is missing, as in a cluster from an earlier release."""
    try:
        # Problems in other files are reported later, when the whole configuration is checked.
        with contextlib.suppress(ConfigError, MembersError):
            console_file.make(directory, Fs())
    except OSError as error:
        terminal.report_problem(
            f"{directory.console_conf}: cannot be written ({error.strerror}); the browser console is unavailable"
        )


def _check_writable(directory: ClusterDirectory) -> None:
    try:
        check_directory(directory.root, Fs())
        directory.log.mkdir(exist_ok=True)
        directory.run.mkdir(mode=0o700, exist_ok=True)
    except InitError as error:
        raise CommandError(str(error)) from None
    except OSError as error:
        raise CommandError(f"{error.filename}: cannot be created ({error.strerror})") from None
