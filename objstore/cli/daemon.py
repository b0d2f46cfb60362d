"""The implementation of every daemon's command: it checks the ini file, then runs one pass or a supervised loop.

A daemon that is configured with several workers runs that many processes, each with a share of the drives. The
supervisor restarts those that die, and --once returns when all have finished.

The command is meant for a service manager. It logs to standard error (or log_file) and sends READY=1, STOPPING=1,
RELOADING=1 and WATCHDOG=1 to systemd. SIGHUP rereads the file and swift.conf, and a new process replaces the old one.
SIGTERM stops everything within two seconds. Running jobs are interrupted after one second, which every job must
tolerate (backend/daemon/pass_.py).
"""

import argparse
import logging
import os
import sys
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from typing import Any, TextIO

from objstore.admin.node.daemons import DaemonPlan, plans, role_of, run_once, serve, shares
from objstore.admin.node.serve import open_log, priority_of
from objstore.backend.daemon.pass_ import FAILURES, PassReport, PassScope
from objstore.backend.daemon.worker_share import WorkerShare
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal, run_command
from objstore.cluster.local.servers import read_server
from objstore.migrate.upgrade.machine import refuse_old_drives
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.process import current
from objstore.runtime.process.children import results_of
from objstore.runtime.process.priority import set_priority
from objstore.runtime.process.supervisor import CannotStart, Supervisor, SupervisorOptions
from objstore.runtime.process.table import ONCE
from objstore.runtime.process.worker import Program

_log = logging.getLogger("objstore.daemon")
_GRACE_S = 1.3
_REFUSED = "refused"
_EPILOG = """\
example:
  objstore-{name} /etc/swift/{role}.conf                              run until SIGTERM
  objstore-{name} /etc/swift/{role}.conf --once --devices sdb1,sdc1   run one pass over two drives

Settings are read from section [{name}] of CONF. etc/{role}.conf-sample lists them all with their defaults.
Signals: SIGTERM stops the daemon; SIGHUP reloads the configuration.
Exit codes: 0 stopped on request, or the --once pass was complete; 1 the --once pass had failures (see the log);
78 the configuration cannot be used (one line per problem).
"""


def run_daemon(
    name: str,
    argv: Sequence[str] | None,
    stdout: TextIO | None,
    stderr: TextIO | None,
    environ: Mapping[str, str] | None,
) -> int:
    """Runs the command objstore-<name> and returns the exit code."""
    terminal = Terminal(stdout or sys.stdout, stderr or sys.stderr, os.environ if environ is None else environ)
    arguments = _parser(name).parse_args(list(sys.argv[1:] if argv is None else argv))
    scope = PassScope(arguments.devices, arguments.partitions, arguments.policies, is_once=arguments.once)
    read = partial(_read, name, arguments.conf.resolve(), arguments.verbose)

    def run() -> int:
        try:
            return _once(name, read, scope, terminal) if arguments.once else _supervise(name, read, scope)
        except CannotStart as error:
            raise CommandError(*error.lines) from None

    return run_command(run, terminal)


def _parser(name: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog=f"objstore-{name}",
        description=f"Run the {name} daemon of a storage node, configured by an ini file or a conf.d directory.",
        epilog=_EPILOG.format(name=name, role=role_of(name)),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("conf", metavar="CONF", type=Path, help="an ini file, or a directory of *.conf files")
    parser.add_argument("-o", "--once", action="store_true", help="run one pass and exit")
    parser.add_argument("-v", "--verbose", action="store_true", help="log at debug level, regardless of log_level")
    parser.add_argument("-d", "--devices", type=_names, metavar="A,B", help="process only these drives")
    parser.add_argument("-p", "--partitions", type=_numbers, metavar="1,2", help="process only these partitions")
    parser.add_argument(
        "-i", "--policies", type=_numbers, metavar="0,1", help="process only these storage policies, by index"
    )
    return parser


def _names(text: str) -> frozenset[str]:
    found = frozenset(item.strip() for item in text.split(",") if item.strip())
    if not found:
        raise argparse.ArgumentTypeError("expected names separated by commas")
    return found


def _numbers(text: str) -> frozenset[int]:
    try:
        return frozenset(int(item) for item in _names(text))
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r}: expected whole numbers separated by commas") from None


def _once(name: str, read: Callable[[], DaemonPlan], scope: PassScope, terminal: Terminal) -> int:
    plan = read()
    current.set_title(name, "-", f"{plan.server.ini.path}{ONCE}")
    open_log(plan.server, None)
    for problem in set_priority(priority_of(plan.settings)):
        _log.warning("%s", problem)
    workers = shares(plan, scope)
    if len(workers) == 1:
        report = _pass(plan, scope, None)
    else:
        report = _merge_reports(results_of([partial(_reported_pass, plan, scope, share) for share in workers]))
    summary = " ".join(f"{key}={count}" for key, count in sorted(report.counts.items()))
    terminal.say(f"{name}: {report.job_count} jobs in {report.elapsed_s:.1f} s {summary}".rstrip())
    if not report.is_complete:
        failures = report.counts.get(FAILURES, 0)
        terminal.report_problem(f"{name}: the pass was incomplete ({failures} failures; see the log)")
    return OK if report.is_complete else FAILED


def _pass(plan: DaemonPlan, scope: PassScope, share: WorkerShare | None) -> PassReport:
    green.patch_sockets()
    return run_once(plan, scope, share)


def _reported_pass(plan: DaemonPlan, scope: PassScope, share: WorkerShare | None) -> dict[str, Any]:
    """Runs one worker's share of a pass and returns the report for the parent process as JSON values."""
    try:
        return asdict(_pass(plan, scope, share))
    except CannotStart as error:
        return {_REFUSED: error.lines}


def _merge_reports(results: Sequence[dict[str, Any] | None]) -> PassReport:
    """Merges the workers' reports.

    A worker that died counts as a failure. Raises CannotStart if one could not start.
    """
    for each in results:
        if each is not None and _REFUSED in each:
            raise CannotStart(each[_REFUSED])
    reports = [PassReport(**each) for each in results if each is not None]
    counts = sum((Counter(report.counts) for report in reports), Counter({FAILURES: results.count(None)}))
    return PassReport(
        min((report.started_s for report in reports), default=0.0),
        max((report.elapsed_s for report in reports), default=0.0),
        sum(report.job_count for report in reports),
        counts,
        len(reports) == len(results) and all(report.is_complete for report in reports),
    )


def _supervise(name: str, read: Callable[[], DaemonPlan], scope: PassScope) -> int:
    first = read()
    title = str(first.server.ini.path)
    current.set_title(name, "-", title)

    def programs() -> list[Program]:
        try:
            plan = read()
            return [
                Program(name, "-", partial(serve, [plan], scope, None, share=share), index=index)
                for index, share in enumerate(shares(plan, scope))
            ]
        except ConfigError as error:
            raise CannotStart([str(problem) for problem in error.problems]) from None

    user = first.server.settings.user if os.geteuid() == 0 else ""
    open_log(first.server, None)
    return Supervisor(programs, SupervisorOptions(title, _GRACE_S, _GRACE_S, user=user), say=lambda text: None).run()


def _read(name: str, path: Path, is_verbose: bool) -> DaemonPlan:
    """Reads the daemon's section of the file. Raises ConfigError or CannotStart."""
    server = read_server(path, role_of(name), "-")
    load_cluster(server.swift_dir)
    refuse_old_drives(server)
    if is_verbose:
        server = replace(server, settings=replace(server.settings, log_level="debug"))
    (plan,) = plans([server], [name])
    return plan
