"""The flow that all ring-changing commands share: find the ring coordinator, show the plan, confirm it and apply it."""

import argparse
import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from objstore.admin import drive_changes
from objstore.admin.drive_changes import ChangeRequest, WrongZone
from objstore.admin.journal import current_author
from objstore.admin.nodes import AnyNodes, LocalNodes, SingleHostCluster
from objstore.admin.planned import AnyChange, LocalChange, PlannedChange, RemoteChange
from objstore.admin.remote.nodes import RemoteNodes
from objstore.admin.rings import RingAdmin, UnknownNode
from objstore.cli.cluster.arguments import existing_directory
from objstore.cli.cluster.console_login import console_of
from objstore.cli.cluster.plan_view import plan_lines
from objstore.cli.terminal import FAILED, OK, USAGE, CommandError, Terminal
from objstore.cluster.rebalance.coordinator import ForeignRing, VersionConflict
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.core.errors import DomainError, LockTimeout
from objstore.ring.reload import CHECK_INTERVAL_S

_ATTEMPTS = 5
"""The number of attempts with --yes, in case the rings change between planning and applying."""
DEFAULT_RATE_MB = 50.0
"""The assumed copy rate of a drive in MB/s, which fits a hard disk that also serves clients."""


def add_change_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--yes", action="store_true", help="do not prompt for confirmation")
    parser.add_argument("--dry-run", dest="plan", action="store_true", help="show the plan without applying it")
    parser.add_argument("--json", action="store_true", help="print one JSON object; requires --yes or --dry-run")
    parser.add_argument(
        "--rate",
        type=_rate,
        default=DEFAULT_RATE_MB,
        metavar="MB",
        help="copy rate per drive in MB/s, used for the time estimate (default: %(default)g)",
    )


def add_tolerance_argument(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--reduce-tolerance",
        action="store_true",
        help="drain: accept that the cluster tolerates fewer failed nodes afterwards, as the plan states",
    )


def _rate(text: str) -> float:
    value = float(text)
    if not 0.001 <= value < 1e9:
        raise ValueError(text)
    return value


def request_change(request: ChangeRequest, arguments: argparse.Namespace, terminal: Terminal) -> int:
    """Plans a change, shows it, prompts for confirmation and applies it.

    Returns the exit code or raises CommandError.
    """
    with change_of(request, arguments, terminal) as change:
        return execute_change(change, arguments, terminal)


@contextmanager
def change_of(request: ChangeRequest, arguments: argparse.Namespace, terminal: Terminal) -> Iterator[AnyChange]:
    with console_of(arguments, terminal) as console, as_command_errors():
        if console is not None:
            yield RemoteChange(console, request)
            return
        rings = RingAdmin(existing_directory(arguments))
        yield LocalChange(rings, drive_changes.resolve_change(rings, request), current_author(terminal.environ))


@contextmanager
def nodes_of(arguments: argparse.Namespace, terminal: Terminal) -> Iterator[AnyNodes]:
    """Yields the node operations of the cluster that the arguments name."""
    with console_of(arguments, terminal) as console, as_command_errors():
        if console is not None:
            yield RemoteNodes(console)
        else:
            yield LocalNodes(existing_directory(arguments), current_author(terminal.environ))


def full_path(drive: str) -> str:
    """Returns a drive's path without a reference to this shell's directory or home, and a name as it is."""
    return str(Path(os.path.expanduser(drive)).absolute()) if "/" in drive else drive


def execute_change(change: AnyChange, arguments: argparse.Namespace, terminal: Terminal) -> int:
    """Does the same as request_change() for a change that is already resolved."""
    if arguments.json and not (arguments.yes or arguments.plan):
        raise CommandError(
            "--json cannot prompt for confirmation: add --yes to apply the change, or --dry-run to preview it",
            code=USAGE,
        )
    for left in reversed(range(_ATTEMPTS if arguments.yes else 1)):
        try:
            return _attempt_change(change, arguments, terminal)
        except VersionConflict as error:
            if not left:
                raise CommandError(f"nothing was changed: {error}", code=FAILED) from None
    raise AssertionError("the last attempt returns or raises")


def _attempt_change(change: AnyChange, arguments: argparse.Namespace, terminal: Terminal) -> int:
    """Makes one attempt at a change.

    Raises VersionConflict if the rings changed after planning, for example because the next step of another change
    started automatically. Raises CommandError for all other errors.
    """
    with as_command_errors():
        planned = change.plan()
    plan = planned.plan
    if not arguments.json:
        for line in plan_lines(plan, planned.nodes, arguments.rate * 1e6):
            terminal.say(line)
    if plan.refusals or arguments.plan:
        if arguments.json:
            terminal.say(json.dumps({"applied": False, "plan": plan.to_json()}, indent=2))
        return FAILED if plan.refusals else OK
    if not confirm_change(arguments, terminal):
        return FAILED
    with as_command_errors():
        change.prepare()
    with as_command_errors(f"objstore ring status --cluster {change.where}", reports_conflict=False):
        version = change.apply(plan.version)
    _print_done(change, planned, version, arguments, terminal)
    return OK


def confirm_change(arguments: argparse.Namespace, terminal: Terminal) -> bool:
    """Returns whether the operator confirms the plan. Raises CommandError if there is no terminal to prompt on."""
    if arguments.yes:
        return True
    if not terminal.is_interactive:
        raise CommandError(
            "nothing was changed: cannot prompt without a terminal; add --yes to apply the change", code=USAGE
        )
    if terminal.confirm("Apply this plan?"):
        return True
    terminal.say("nothing was changed")
    return False


def _print_done(
    change: AnyChange, planned: PlannedChange, version: int, arguments: argparse.Namespace, terminal: Terminal
) -> None:
    plan, is_power = planned.plan, getattr(arguments, "action", "") == "power"
    if arguments.json:
        terminal.say(json.dumps({"applied": True, "version": version, "plan": plan.to_json()}, indent=2))
        return
    if version == plan.version and plan.moves:
        terminal.say(
            f"scheduled: the data has its new replicas when objstore status --cluster {change.where} shows them and OK"
        )
    elif is_power:
        runs = ", while objstore up runs" if planned.needs_up else ""
        terminal.say(
            f"scheduled: any steps follow automatically{runs}; see: objstore ring status --cluster {change.where}"
        )
    else:
        within = f"running servers use them within {CHECK_INTERVAL_S:.0f} s"
        terminal.say(f"done: the rings are at version {version}; {within}")
    if plan.next_s is not None:
        runs = ", while objstore up runs" if planned.needs_up else ""
        terminal.say(
            f"the next step starts automatically when replication has finished{runs}; see: objstore ring status "
            f"--cluster {change.where}; to pause it: objstore ring pause --cluster {change.where}"
        )


@contextmanager
def as_command_errors(look: str = "", *, reports_conflict: bool = True) -> Iterator[None]:
    """Converts errors from the ring coordinator to CommandError.

    look: For a change, the command that shows whether it was applied despite an error.
    reports_conflict: If false, VersionConflict propagates unchanged.
    """
    try:
        yield
    except BrokenPipeError:
        raise  # The reader of our output has closed the pipe.
    except (UnknownNode, SingleHostCluster) as error:
        raise CommandError(str(error)) from None
    except WrongZone as error:
        raise CommandError(str(error), code=USAGE) from None
    except ChangeRefused as error:
        raise CommandError(*(f"refused: {reason}" for reason in error.reasons), code=FAILED) from None
    except (VersionConflict, ForeignRing, LockTimeout) as error:
        if isinstance(error, VersionConflict) and not reports_conflict:
            raise
        raise CommandError(f"nothing was changed: {error}", code=FAILED) from None
    except (DomainError, OSError) as error:
        lines = [f"the change may or may not have been applied; see: {look}"] if look else []
        raise CommandError(str(error), *lines, code=FAILED) from None
