"""objstore up DIR: creates a cluster if there is none, and runs it until Ctrl-C or in the background."""

import argparse
import contextlib
import logging
import os
import shlex
import sys
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from objstore.admin.node import (
    agent,
    config_follower,
    daemons,
    drive_keeper,
    opening,
    rsync_daemon,
    shared_processes,
    steps,
)
from objstore.admin.node.checks import check_cluster_directory
from objstore.admin.node.drive_checks import unusable_drives
from objstore.admin.node.key_follower import fetch_key_before_start, with_key_follower
from objstore.admin.node.rollback_watch import check_before_start, note_stop
from objstore.admin.node.secret_files import repair_modes
from objstore.admin.node.serve import programs
from objstore.admin.node.site import with_site_follower
from objstore.admin.node_removal import mark_earlier_removals
from objstore.admin.opening import REQUEST as OPEN
from objstore.cli.cluster import init, recovery, traffic, upgrade
from objstore.cli.cluster.address_wait import wait_for_addresses
from objstore.cli.cluster.arguments import add_optional_directory, directory_or_default
from objstore.cli.cluster.banner import banner, banner_fields
from objstore.cli.cluster.options import (
    derived_secret,
    initial_buckets,
    kept_options,
    kms_key,
    log_options,
    owner_key,
    peers,
    tls_options,
    website_options,
)
from objstore.cli.cluster.options.declared import Declaration
from objstore.cli.cluster.options.initial_buckets import BucketCreation, InitialBucket, StartStep
from objstore.cli.cluster.ring_changes import as_command_errors
from objstore.cli.terminal import OK, CommandError, Terminal
from objstore.cluster.directory import ON_DRIVE, ClusterDirectory
from objstore.cluster.etc_checksums import damaged_files
from objstore.cluster.local.servers import ServerFile
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.recovery.kms_key import FILE_NAME as KMS_FILE
from objstore.cluster.setup import addresses, console_file, linked_drives, replaced_drives
from objstore.cluster.setup.init import InitError, check_directory
from objstore.cluster.state.members import MembersError
from objstore.core.upgrade_steps import LIMIT_MINUTES
from objstore.migrate.upgrade import background as upgrade_background
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.runtime.config.errors import EX_CONFIG, ConfigError
from objstore.runtime.config.inifile import IniEntry
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import is_exhausted
from objstore.runtime.disk.features import ESSENTIAL
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import unfinished_move
from objstore.runtime.process import current, detach, lock
from objstore.runtime.process.supervisor import CannotStart, Supervisor, SupervisorOptions
from objstore.runtime.process.worker import Program
from objstore.runtime.telemetry import logs

EXAMPLE = """\
example:
  objstore up ~/cluster                                 four nodes, three replicas, http://127.0.0.1:8080
  objstore up ~/cluster --dev --buckets photos,site:public --detach
  objstore up ~/cluster --drives /mnt/a /mnt/b /mnt/c /mnt/d

Existing data is never overwritten. If DIR already contains a cluster, up starts it with its data, users and keys, and
ignores the options that describe a new cluster. SIGHUP reloads the configuration without dropping requests.

If DIR was lost, the same command restores it from the drives, in any order and at any mount points. This needs one of
OBJSTORE_RECOVERY_KEY, OBJSTORE_CLUSTER_SECRET and OBJSTORE_SECRET_KEY (the secret key that up has generated).

Every option can also be set as a variable, such as OBJSTORE_PORT for --port. OBJSTORE_BIND, OBJSTORE_PORT,
--console-bind and --console-port also change an existing cluster. OBJSTORE_ACCESS_KEY and OBJSTORE_SECRET_KEY (or their
_FILE forms, or MINIO_ROOT_USER and MINIO_ROOT_PASSWORD) set the key of the cluster's owner. It is not stored, so every
later start needs them too. Only objstore server reads MinIO's other variables.
"""
_GRACE_S = 1.3
"""The time for a process without requests to exit."""
_GRACE_MAX_S = 86_400
_log = logging.getLogger("objstore.up")


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_optional_directory(parser)
    parser.add_argument("--detach", action="store_true", help="continue in the background once all servers are ready")
    parser.add_argument("--quiet", action="store_true", help="do not print the endpoints and keys after the start")
    parser.add_argument("--show-key", action="store_true", help="print the user's key even if this is not a terminal")
    parser.add_argument(
        "--no-daemons", action="store_true", help="run only the servers, without replication or other background repair"
    )
    parser.add_argument("--no-console", action="store_true", help="do not start the browser console")
    parser.add_argument(
        "--buckets",
        type=initial_buckets.bucket_list,
        default=(),
        metavar="NAME[:public],...",
        help="create these buckets if they are missing; anyone may read and list a public one",
    )
    parser.add_argument(
        "--graceful-timeout",
        type=_seconds,
        metavar="SECONDS",
        help="let requests finish for this long when the cluster stops (default: graceful_timeout of each server, 30)",
    )
    parser.add_argument(
        "--upgrade-minutes",
        type=_minutes,
        default=LIMIT_MINUTES,
        metavar="MINUTES",
        help=f"upgrade the store of an earlier release only if that takes at most this long (default: {LIMIT_MINUTES})",
    )
    tls_options.add_arguments(parser)
    website_options.add_arguments(parser)
    log_options.add_arguments(parser)
    init.add_plan_arguments(parser)
    peers.add_arguments(parser)


def _seconds(text: str) -> float:
    with contextlib.suppress(ValueError):
        if 0 <= float(text) <= _GRACE_MAX_S:
            return float(text)
    raise argparse.ArgumentTypeError(f"{text!r}: expected a number of seconds from 0 to {_GRACE_MAX_S}")


def _minutes(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 8):
        raise argparse.ArgumentTypeError(f"{text!r}: expected a whole number of minutes")
    return int(text)


def run(arguments: argparse.Namespace, terminal: Terminal, declaration: Declaration | None = None) -> int:
    """declaration: What `objstore server` has read from MinIO's variables, beyond the options."""
    tls_options.check(arguments)
    if arguments.log_format == "json" and arguments.log == "stdout":
        terminal = log_options.with_json_problems(terminal)
    directory = directory_or_default(arguments, terminal.environ)
    if declaration is None and (unread := _unread_variables(directory, terminal.environ)):
        terminal.report_problem(
            f"warning: up does not read {', '.join(unread)}; use objstore server for MinIO's variables"
        )
    with log_options.applied(arguments, directory):
        return _run(arguments, terminal, declaration)


def _unread_variables(directory: ClusterDirectory, environ: Mapping[str, str]) -> list[str]:
    is_sealed = presence.is_usable_file(directory.etc / KMS_FILE)
    names = owner_key.other_minio_variables(environ)
    return [name for name in names if not (is_sealed and name.removesuffix("_FILE") == kms_key.VARIABLE)]


def _run(arguments: argparse.Namespace, terminal: Terminal, declaration: Declaration | None) -> int:
    directory = directory_or_default(arguments, terminal.environ)
    if not directory.exists and directory.is_drive:
        raise CommandError(directory.describe_absence())
    lone_secret = owner_key.lone_secret(terminal.environ)
    pair = None if lone_secret else owner_key.chosen_pair(terminal.environ)
    is_restored, is_stopped = False, not (directory.exists and lock.is_held(directory.run))
    replaces_minio = "replaces_minio" in arguments
    if is_stopped:
        _finish_opening(directory)
        is_restored = recovery.recover(directory, arguments.drives or (), terminal, has_peers=bool(arguments.peers))
    if lone_secret and (owner_key.stored_pair(directory) or not owner_key.is_generated_secret(directory, lone_secret)):
        pair = owner_key.chosen_pair(terminal.environ)  # Any other secret key needs an access key, so this refuses it.
    if is_stopped:
        kms_key.require(directory, terminal.environ)
        if pair is None:
            owner_key.refuse_missing_pair(directory, replaces_minio=replaces_minio)
    if arguments.peers:
        with derived_secret.applied(directory, pair if replaces_minio else None, terminal) as with_secret:
            if (code := peers.prepare(directory, arguments, with_secret, is_restored=is_restored)) is not None:
                return code
    if not directory.exists:
        init.make(directory, arguments)
        owner_key.store(directory, pair, terminal.environ, needs_owner=True)
        init.state_guarantees(directory, arguments, terminal)
    _check_writable(directory)
    if arguments.encrypt_traffic:
        traffic.warn_if_unencrypted(directory, terminal)
    if lock.is_held(directory.run):
        terminal.say(f"{directory.root}: already running; see: objstore status --cluster {directory.root}")
        return OK
    port = None if "is_for_import" in arguments else arguments.port if "port" in arguments.in_environment else 0
    if (
        code := upgrade.before_start(directory, terminal, limit_s=60 * arguments.upgrade_minutes, port=port)
    ) is not None:
        return code
    for message in repair_modes(directory):
        terminal.report_problem(message)
    with as_command_errors():
        RingCoordinator(directory.etc).repair()
    mark_earlier_removals(directory)
    if is_restored:
        owner_key.warn_if_other(directory, pair, terminal.report_problem)
    has_lost_secret = _store_root_keys(directory, pair, terminal)
    initial_buckets.check_possible(directory, arguments.buckets)
    if "is_for_import" not in arguments:
        kept_options.apply(directory, arguments, terminal.report_problem)
    _move_addresses(directory, arguments)
    has_daemons, has_console = not arguments.no_daemons, not arguments.no_console
    has_addresses = wait_for_addresses(directory, terminal, has_console=has_console)
    if (code := fetch_key_before_start(directory, terminal.report_problem) if has_addresses else None) is None:
        terminal.say_if_open("stopped before the node had started")
        return OK
    if code == EX_CONFIG:
        return code
    _check_drives(directory, arguments, terminal)
    if has_console:
        _make_console(directory, arguments, terminal)
    tls_options.apply(directory, arguments)
    if replaces_minio:
        kept_options.require_certificate(directory)
    website_options.apply(directory, arguments)
    start_steps = declaration.apply(directory, terminal.report_problem) if declaration else []
    shows_key = arguments.show_key or (terminal.shows_secrets and not arguments.quiet)
    recovery.announce_recovery_key(directory, terminal, shows_key=shows_key, is_changed=has_lost_secret)

    def greet() -> None:
        if declaration and declaration.announce:
            declaration.announce()
        if terminal.report is not None:
            terminal.note(**banner_fields(directory, shows_key=shows_key, has_console=has_console))
            with contextlib.suppress(OSError):
                terminal.print_report()
        if arguments.quiet or terminal.report is not None:
            if arguments.buckets and presence.exists(directory.buckets_pending):
                with contextlib.suppress(OSError):
                    terminal.report_problem("the buckets will be created as soon as enough servers respond")
            return
        for line in banner(
            directory,
            terminal.environ,
            shows_key=shows_key,
            is_detached=arguments.detach,
            has_console=has_console,
            buckets=arguments.buckets,
        ):
            terminal.say_if_open(line)

    run_all = partial(
        supervise,
        directory,
        has_daemons=has_daemons,
        has_console=has_console,
        buckets=arguments.buckets,
        start_steps=start_steps,
        grace_s=arguments.graceful_timeout,
        dual_stack_roles=declaration.dual_stack_roles if declaration else (),
    )
    if not arguments.detach:
        hangup_stops = sys.stdin is not None and sys.stdin.isatty()
        outcome = _Foreground(terminal.say_if_open, greet)
        return run_all(outcome, hangup_stops=hangup_stops)
    code = detach.detach(
        lambda reporter: run_all(_Background(reporter)),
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
    buckets: Sequence[InitialBucket] = (),
    start_steps: Sequence[StartStep] = (),
    grace_s: float | None = None,
    dual_stack_roles: Collection[str] = (),
) -> int:
    """Runs all servers and daemons of a directory until they are stopped, and returns the exit code.

    grace_s: Replaces the graceful_timeout of every server.
    dual_stack_roles: As in Declaration.
    """
    held = lock.take(directory.run)
    if held is None:
        return outcome.failed([f"{directory.root}: another supervisor has just started here"])
    current.set_title("supervisor", "-", str(directory.root))
    logs.log_to_file(directory.log_file("supervisor", "-"))
    creation = BucketCreation(directory, buckets, start_steps)
    creation.begin()
    lease = config_follower.new_lease(directory)

    def plan() -> list[Program]:
        nonlocal lease
        if damaged := damaged_files(directory.etc):
            raise CannotStart([each.describe(directory.etc) for each in damaged])
        opening.finish_pending(directory)
        lease = config_follower.lease_after_reload(directory, lease)
        servers, lines, notes = check_cluster_directory(directory)
        if lines:
            raise CannotStart(lines)
        for note in [*notes, *drive_keeper.keep_now(directory)]:
            _log.warning("%s", note)
        if lines := drive_keeper.first_copy_problems(directory):
            raise CannotStart(lines)
        if not has_console:
            servers = [server for server in servers if server.role != "console"]
        try:
            background = daemons.node_programs(servers, directory.log) if has_daemons else []
            background += upgrade_background.programs(directory, servers) if has_daemons else []
            rsync = rsync_daemon.program(directory, servers)
            agent_program = agent.program(directory)
            # Without the daemons no data moves, so a next step would never become due.
            steps_program = steps.program(directory) if has_daemons else None
            steps_program = steps_program and with_site_follower(steps_program, directory)
            extra = [each for each in (rsync, agent_program, steps_program, creation.program()) if each is not None]
            host = agent_program or steps_program
            extra = [drive_keeper.with_keeper(each, directory) if each is host else each for each in extra]
            if lease:
                follower = with_key_follower(config_follower.program(directory, lease), directory)
                extra.append(with_site_follower(follower, directory))
            gated = [_gated(_with_stack(each, dual_stack_roles), directory) for each in servers]
            serving = programs(gated, directory.log, directory.request_history, lease, directory)
            if grace_s is not None:
                serving = [replace(each, grace_s=grace_s) for each in serving]
            return shared_processes.arranged([*serving, *background, *extra], servers, directory.log)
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
    supervisor.add_command(OPEN, partial(opening.open_cluster, directory, supervisor))
    try:
        code = supervisor.run()
        drive_keeper.keep_now(directory)
        note_stop(directory)
        return code
    except CannotStart as error:
        return outcome.failed(error.lines)
    finally:
        os.close(held)


def _with_stack(server: ServerFile, dual_stack_roles: Collection[str]) -> ServerFile:
    if server.settings.dual_stack != "auto":
        return server
    return replace(server, settings=replace(server.settings, dual_stack=server.role in dual_stack_roles))


def _gated(server: ServerFile, directory: ClusterDirectory) -> ServerFile:
    """Makes a proxy fail its readiness probe while the buckets of --buckets are pending."""
    if server.role != "proxy-server" or not presence.exists(directory.buckets_pending):
        return server
    entry = IniEntry("pending_path", str(directory.buckets_pending), server.ini.path, 0)
    return replace(server, ini=replace(server.ini, defaults={**server.ini.defaults, entry.key: entry}))


def _store_root_keys(directory: ClusterDirectory, pair: KeyPair | None, terminal: Terminal) -> bool:
    """Returns whether the owner's secret key has restored the directory until now, and the operator needs another."""
    earlier = owner_key.stored_pair(directory)
    owner_key.store(directory, pair, terminal.environ)
    if directory.root.name.startswith(ON_DRIVE):  # The drives carry their key, or a variable seals them.
        return False
    return not (earlier and earlier.verifier) and owner_key.stored_pair(directory) is not None


def _finish_opening(directory: ClusterDirectory) -> None:
    try:
        opening.finish_pending(directory)
    except CannotStart as error:
        raise CommandError(*error.lines) from None


def _move_addresses(directory: ClusterDirectory, arguments: argparse.Namespace) -> None:
    """Applies the addresses to an existing cluster. The flags --bind and --port alone describe only a new cluster."""
    ip = arguments.bind if "bind" in arguments.in_environment else ""
    port = arguments.port if "port" in arguments.in_environment else 0
    try:
        addresses.move(
            directory, Fs(), ip=ip, port=port, console_ip=arguments.console_bind, console_port=arguments.console_port
        )
    except InitError as error:
        raise CommandError(str(error)) from None
    except OSError as error:
        raise CommandError(f"{directory.etc}: cannot store the new address ({error.strerror})") from None


def _check_drives(directory: ClusterDirectory, arguments: argparse.Namespace, terminal: Terminal) -> None:
    """Takes replaced drives into use, and reports unusable ones and those in --drives that the cluster does not have.

    Raises CommandError if too few drives are usable.
    """
    if "is_for_import" not in arguments and (refusal := unfinished_move(linked_drives.links(directory).values())):
        raise CommandError(refusal)
    replaced_drives.adopt_replacements(directory)
    problems, are_too_few_left = unusable_drives(directory)
    if are_too_few_left:
        raise CommandError(*problems, "the cluster is not started, because too few usable drives remain")
    for problem in (*problems, *check_before_start(directory)):
        terminal.report_problem(f"warning: {problem}")
    known = linked_drives.links(directory).values()
    for path in arguments.drives or ():
        data = linked_drives.data_directory(path)
        if known and data not in known and data.parent not in known:
            node = directory.node_names()[0]
            command = shlex.join(
                ["objstore", "drive", "add", "--cluster", str(directory.root), node, str(path.absolute())]
            )
            terminal.report_problem(f"{path} is not a drive of this cluster; add it with: {command}")


def _make_console(directory: ClusterDirectory, arguments: argparse.Namespace, terminal: Terminal) -> None:
    """Creates the console's configuration if it is missing, as in a cluster from an earlier release."""
    try:
        # Problems in other files are reported later, when the whole configuration is checked.
        with contextlib.suppress(ConfigError, MembersError):
            console_file.make(directory, Fs(), arguments.console_port, arguments.console_bind)
    except OSError as error:
        terminal.report_problem(
            f"{directory.console_conf}: cannot be written ({error.strerror}); the browser console is unavailable"
        )


def _check_writable(directory: ClusterDirectory) -> None:
    try:
        if not is_exhausted(directory.root):  # A cluster serves reads without writing to its directory.
            check_directory(directory.root, Fs(), ESSENTIAL)
        for folder in (directory.log, directory.run, directory.root / "cache"):
            folder.mkdir(mode=0o700, exist_ok=True)
    except InitError as error:
        raise CommandError(str(error)) from None
    except OSError as error:
        raise CommandError(f"{error.filename}: cannot be created ({error.strerror})") from None
