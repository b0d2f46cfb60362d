"""objstore upgrade: converts the store of an earlier release or of Swift. `objstore up` does so too."""

import argparse
import math
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

from objstore.admin.node.formation import in_child_process
from objstore.cli.cluster.address_wait import wait_for_addresses
from objstore.cli.cluster.arguments import add_optional_directory, directory_or_default, existing_directory
from objstore.cli.objects.remote import printable
from objstore.cli.terminal import FAILED, INTERRUPTED, OK, USAGE, CommandError, Terminal, run_command
from objstore.cluster.agent.client import connect, is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.upgrade_record import change_record, read_record
from objstore.core.account_names import short_account
from objstore.core.errors import DomainError
from objstore.core.upgrade_steps import ALL_STEPS, MACHINE_STEPS, REQUIRED_STEPS, UpgradeStep
from objstore.migrate.upgrade.machine import Machine, UpgradeRefused
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.process import control, expendable, lock
from objstore.runtime.process.current import acting_as
from objstore.runtime.process.supervisor import CannotStart
lazy from objstore.cli.cluster.upgrade_plan import plan_fields, plan_lines, recovery_warnings
lazy from objstore.migrate.upgrade.buckets import converting_proxy
lazy from objstore.migrate.upgrade.checks import quorum_problems
lazy from objstore.migrate.upgrade.closed import StepFailed, UpgradeStopped, closed_store
lazy from objstore.migrate.upgrade.members import is_reachable
lazy from objstore.migrate.upgrade.procedure import Upgrade, UpgradeProgress
lazy from objstore.migrate.upgrade.versions import give_up_version
lazy from objstore.proxy.adapter.errors import StoreUnavailable

EXAMPLE = """\
example:
  objstore upgrade --dry-run            show the steps, the space and the downtime; the earlier release may be running
  objstore upgrade                      convert a stopped store; in a cluster, run it on every node at the same time
  objstore upgrade --without n3         go on without a node that is lost for good, or without a drive such as n3/d1
  objstore upgrade --conf /etc/swift    convert a machine whose servers are separate services, or Swift's

An upgrade cannot be undone. If it is interrupted, the same command continues it. On a store that is running again, it
retries the keys that could not be converted. See doc/operations/upgrade.md.
Exit codes: 0 success; 1 some keys are not converted; 3 a further step is needed; 78 refused.
"""
UNFINISHED = 3


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_optional_directory(parser)
    parser.add_argument("--conf", metavar="DIR", type=Path, help="a directory with swift.conf, such as /etc/swift")
    parser.add_argument("--dry-run", action="store_true", help="only show what the upgrade would do")
    parser.add_argument(
        "--without",
        metavar="NODE[/DRIVE]",
        action="append",
        default=[],
        help="exclude a node or a drive that is lost; its data may never return (may be repeated)",
    )
    parser.add_argument(
        "--give-up",
        metavar=("ACCOUNT/BUCKET/KEY", "VERSION"),
        nargs=2,
        help="delete a version that cannot be converted because its encryption key is lost for good",
    )


def settle_directory(arguments: argparse.Namespace, environ: Mapping[str, str]) -> None:
    if arguments.dry_run and arguments.give_up:
        raise CommandError("nothing was changed: --give-up has no --dry-run", code=USAGE)
    if arguments.conf is None:
        directory_or_default(arguments, environ)
    elif arguments.directory is not None:
        raise CommandError("expected either --cluster DIR or --conf DIR", code=USAGE)
    elif arguments.without:
        raise CommandError("--without needs --cluster DIR; remove a lost drive from the rings instead", code=USAGE)
    else:
        arguments.conf = arguments.conf.expanduser().resolve()


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    machine = Machine(arguments.conf) if arguments.conf else Machine.of(existing_directory(arguments))
    with _as_command_errors():
        if arguments.dry_run:
            terminal.note(**(plan := plan_fields(machine)))
            for line in plan_lines(machine, plan):
                terminal.say(printable(line))
            return os.EX_CONFIG if plan["problems"] else OK
        if arguments.give_up:
            _give_up(machine, *arguments.give_up)
        if machine.directory is None:
            return _run_on_conf(machine, terminal)
        with acting_as(machine.directory.swift_conf.stat()):
            return _run_on_directory(machine, machine.directory, arguments.without, terminal)


def before_start(directory: ClusterDirectory, terminal: Terminal, *, limit_s: float, port: int | None) -> int | None:
    """Upgrades a stopped directory if that is due. Returns None if it can start, and otherwise an exit code.

    port: That of the proxy, 0 for the one in its file, or None if another process responds to probes.
    """
    machine = Machine.of(directory)
    with _as_command_errors():
        try:
            steps = machine.steps
            is_open = steps >= REQUIRED_STEPS
            has_old_drives = is_open and expendable.result_of(lambda: bool(machine.old_drives()))
        except ConfigError, DomainError:  # The start reports these.
            return None
        if steps == ALL_STEPS and not has_old_drives:
            return None
        upgrade = Upgrade(machine, UpgradeProgress(terminal.say_if_open), limit_s)
        if is_open:
            code = in_child_process(partial(_guarded, terminal, partial(_finish_locally, upgrade)))
            return OK if code is None else code or None
        try:
            return _run_closed(directory, upgrade, terminal, port)
        except UpgradeStopped:
            terminal.say_if_open("stopped before the node had started")
            return OK


def _finish_locally(upgrade: Upgrade) -> None:
    """Takes the steps for which the store need not be closed."""
    if upgrade.machine.steps < ALL_STEPS:
        upgrade.clean_up()
    upgrade.convert_drives()


def _run_on_directory(machine: Machine, directory: ClusterDirectory, without: Sequence[str], terminal: Terminal) -> int:
    _check_exclusions(machine, directory, without)
    upgrade, is_due = Upgrade(machine, UpgradeProgress(terminal.say), math.inf, without), machine.steps < ALL_STEPS
    if is_due and lock.is_held(directory.run):
        if control.send_command(directory.run, {"do": "status"}).get("state") != "upgrading":
            raise CommandError(f"{directory.root}: the earlier release is running; stop it with its objstore down")
        if not without:
            raise CommandError(f"{directory.root}: is being upgraded already; see: objstore status", code=FAILED)
        change_record(machine.etc, lambda record: replace(record, without=tuple(sorted({*record.without, *without}))))
        terminal.say(f"The upgrade continues without {', '.join(without)}.")
        return OK
    if not machine.steps >= REQUIRED_STEPS:
        for folder in (directory.log, directory.run, directory.root / "cache"):
            folder.mkdir(mode=0o700, exist_ok=True)
        try:
            if (code := _run_closed(directory, upgrade, terminal, 0)) is not None:
                return code
        except UpgradeStopped:
            terminal.report_problem("interrupted; the same command continues the upgrade")
            return INTERRUPTED
        terminal.say(f"Start the store with: objstore up {directory.root}")
        return FAILED if read_record(machine.etc).kept else OK
    if is_due:
        upgrade.clean_up()
    return _run_again(upgrade, terminal)


def _run_on_conf(machine: Machine, terminal: Terminal) -> int:
    upgrade = Upgrade(machine, UpgradeProgress(terminal.say), waits=False)
    if MACHINE_STEPS - machine.steps == {UpgradeStep.CLEANUP}:
        upgrade.clean_up()  # The servers may be running.
    if not machine.steps >= MACHINE_STEPS or (machine.steps < ALL_STEPS and machine.old_drives()):
        upgrade.prepare()
        upgrade.convert_machine()
        terminal.say(
            "This machine is converted. When all are, start their storage servers, but no proxies and no daemons. Then "
            "repeat this command once, on a machine with the proxy's file."
        )
        return UNFINISHED
    if machine.steps < ALL_STEPS:
        if not machine.has_keys:
            raise CommandError(
                f"this machine is converted; the last step needs the encryption keys, so run it on one whose "
                f"{machine.etc} has proxy-server.conf",
                code=UNFINISHED,
            )
        upgrade.convert_cluster()
        terminal.say("Start the proxies and the daemons on all machines.")
        return FAILED if read_record(machine.etc).kept else OK
    return _run_again(upgrade, terminal)


def _run_again(upgrade: Upgrade, terminal: Terminal) -> int:
    """Converts the drives and the keys that the upgrade has left."""
    machine = upgrade.machine
    if has_old_drives := bool(machine.old_drives()):
        upgrade.convert_drives()
    if names := upgrade.unconverted():
        replace(upgrade, waits=False).retry(names)
    elif not has_old_drives:
        terminal.say("The store has the present format.")
    return FAILED if read_record(machine.etc).kept or machine.old_drives() else OK


def _give_up(machine: Machine, path: str, version_id: str) -> None:
    for kept in read_record(machine.etc).kept:
        for account in (kept.account, short_account(kept.account)):
            if path.startswith(prefix := f"{account}/{kept.bucket}/"):
                try:
                    with converting_proxy(machine) as app:
                        return give_up_version(app, kept.account, kept.bucket, path.removeprefix(prefix), version_id)
                except StoreUnavailable as error:
                    hint = "if it is lost, run: objstore check --accept-loss"
                    raise CommandError(printable(str(error)), hint, code=FAILED) from None
    raise CommandError(printable(f"--give-up {path}: expected a key of a bucket that status names"), code=USAGE)


def _run_closed(directory: ClusterDirectory, upgrade: Upgrade, terminal: Terminal, port: int | None) -> int | None:
    """Returns None after a success, and otherwise the exit code. Raises UpgradeStopped."""
    if is_multi_node(directory) and not wait_for_addresses(directory, terminal, has_console=False):
        raise UpgradeStopped
    for warning in recovery_warnings(directory):
        terminal.report_problem(f"warning: {warning}")
    try:
        with closed_store(directory, partial(_guarded, terminal)) as store:
            upgrade.progress.show = store.show
            if port is not None:
                store.respond_to_probes(port)
            store.run(upgrade.prepare)
            store.serve_members()
            store.run(upgrade.convert_machine)
            store.start_servers()
            store.run(upgrade.convert_cluster)
    except StepFailed as error:
        return error.code
    return None


def _check_exclusions(machine: Machine, directory: ClusterDirectory, names: Sequence[str]) -> None:
    if not names:
        return
    if machine.steps >= REQUIRED_STEPS:
        raise CommandError(
            "the upgrade has ended; remove what is lost with objstore node or objstore drive", code=USAGE
        )
    nodes = machine.node_names()
    devices = (each for ring in machine.rings().values() for each in ring.devices if each is not None)
    drives = {f"{nodes[each.ip, each.port]}/{each.device}" for each in devices if (each.ip, each.port) in nodes}
    client = connect(directory) if is_multi_node(directory) else None
    others = {node.name: node for node in client.members.nodes if node != client.me} if client else {}
    for name in names:
        if name not in drives and name not in others:
            known = ", ".join(sorted({*drives, *others}))
            raise CommandError(f"--without {name}: expected another node or a drive, one of {known}", code=USAGE)
        if name in others and is_reachable(others[name]):
            raise CommandError(f"--without {name}: that node responds; stop it, and start it with this release")
    # Otherwise the record is that of an earlier attempt, and the upgrade is about to check the quorum itself.
    if machine.steps or lock.is_held(directory.run):
        record = read_record(machine.etc)
        if record.converts and (problems := list(quorum_problems(machine, {*record.without, *names}))):
            raise CommandError(*problems)


def _guarded(terminal: Terminal, function: Callable[[], object]) -> int:
    def run() -> int:
        with _as_command_errors():
            function()
        return OK

    return run_command(run, terminal)


@contextmanager
def _as_command_errors() -> Iterator[None]:
    try:
        yield
    except (UpgradeRefused, CannotStart) as error:
        raise CommandError(*map(printable, error.lines)) from None
    except (DomainError, control.NotRunning) as error:
        raise CommandError(printable(str(error))) from None
