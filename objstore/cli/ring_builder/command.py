"""objstore-ring-builder: creates and changes rings. Each run applies one command to one builder file, atomically.

This module has the commands that create builders and rings. The device commands are in cli/ring_builder/devices.py, and
the read-only commands are in cli/ring_builder/views.py.

Exit codes: 0 success; 1 success with a warning, or nothing to do; 2 error.
"""

import contextlib
import os
import re
import shlex
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TextIO

from objstore.cli.recording import recorded
from objstore.cli.ring_builder import devices, views
from objstore.cli.ring_builder.files import RingFiles
from objstore.cli.ring_builder.parser import DEFAULT_COMMAND, make_parser
from objstore.cli.ring_builder.session import (
    EXIT_ERROR,
    EXIT_OK,
    EXIT_WARNING,
    RingBuilderCommandError,
    RingBuilderSession,
)
from objstore.cli.terminal import Terminal, stop_writing
from objstore.core.errors import DomainError
from objstore.core.text_files import TextEncodingError
from objstore.ring.builder.state import RebalanceReport, RingBuilder
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

_GAIN_PERCENT = 1.0  # A smaller gain is not worth the traffic that a new ring causes.
_NOTE_PERCENT = 5.0
_RELINK = " When `objstore-object-relinker relink` has succeeded on each, continue with increase_partition_power."
_CLEAN_UP = " When `objstore-object-relinker cleanup` has succeeded on each, run finish_increase_partition_power."
_DASHED_ADDRESS = re.compile(r"-(\d+\.\d+\.\d+\.\d+|\[)")


def main(
    argv: Sequence[str] | None = None,
    *,
    stdout: TextIO | None = None,
    stderr: TextIO | None = None,
    environ: Mapping[str, str] | None = None,
    stdin: TextIO | None = None,
) -> int:
    """Runs the command and returns the exit code.

    argv excludes the program name. A change of a builder beside a swift.conf is added to that node's audit log.
    """
    argv = sys.argv[1:] if argv is None else argv
    stdin, stdout, stderr = stdin or sys.stdin, stdout or sys.stdout, stderr or sys.stderr
    try:
        with contextlib.redirect_stdout(stdout), contextlib.redirect_stderr(stderr):
            arguments = make_parser().parse_args(_plain_arguments(argv))
    except SystemExit as end:  # argparse has printed the help (0) or a usage error (2).
        return EXIT_ERROR if end.code else EXIT_OK
    files = RingFiles.of(arguments.builder_file, Fs(), SystemClock())
    run = partial(_exit_code, RingBuilderSession(arguments, files, stdin, stdout, stderr), stdout)
    if arguments.command in _READ_ONLY:
        return run()
    terminal, swift_dir = (
        Terminal(stdout, stderr, os.environ if environ is None else environ),
        Path(files.builder).parent,
    )
    return recorded(run, swift_dir, f"ring-builder {arguments.command}", shlex.join(argv), terminal)


def _exit_code(session: RingBuilderSession, stdout: TextIO) -> int:
    files = session.files
    try:
        code = _run(session.arguments.command, session, files)
        stdout.flush()
        return code
    except BrokenPipeError:
        stop_writing()
        return EXIT_OK
    except (RingBuilderCommandError, DomainError, TextEncodingError) as error:
        session.warn(f"error: {error}")
    except OSError as error:
        session.warn(f"error: {error.filename or files.builder}: {error.strerror or error}")
    return EXIT_ERROR


def _run(command: str, session: RingBuilderSession, files: RingFiles) -> int:
    if command in _READ_ONLY:
        return _READ_ONLY[command](session)
    with files.locked():
        return _MUTATING[command](session)


def _plain_arguments(argv: Sequence[str]) -> list[str]:
    """Prepares argv for argparse: inserts the default command, and removes the leading dash from address searches."""
    plain = [word[1:] if _DASHED_ADDRESS.match(word) else word for word in argv]
    words = [word for word in plain if not word.startswith("-")]
    if len(words) == 1 and not {"-h", "--help"}.intersection(plain):
        plain.insert(plain.index(words[0]) + 1, DEFAULT_COMMAND)
    return plain


def _create(session: RingBuilderSession) -> int:
    arguments, files = session.arguments, session.files
    builder = RingBuilder.create(arguments.part_power, arguments.replicas, arguments.min_part_hours)
    if presence.exists(files.builder):
        raise RingBuilderCommandError(f"{files.builder} exists already")
    files.save(builder)
    files.back_up(files.builder)
    return EXIT_OK


def _rebalance(session: RingBuilderSession) -> int:
    arguments, files = session.arguments, session.files
    builder = files.load()
    if builder.next_part_power is not None:
        if not builder.removed:
            raise RingBuilderCommandError(
                "the partition power is being increased, so a rebalance is only possible to remove a device"
            )
        builder.hold_all(files.now_s())
    version = builder.version
    report = builder.rebalance(now_s=files.now_s(), seed=arguments.seed)
    is_changed = builder.version != version
    is_worth_it = _is_worth_it(report, builder)
    if arguments.json:
        session.say_json(_report_dict(report, builder, is_saved=is_changed and (is_worth_it or arguments.force)))
    if not is_changed:
        _print_text(session, _unchanged_reason(session, builder, report))
        return EXIT_WARNING
    if not is_worth_it and not arguments.force:
        _print_text(
            session, f"Not saved: balance and dispersion change by less than {_GAIN_PERCENT:g} %. Use --force to save."
        )
        return EXIT_WARNING
    files.save(builder)
    files.save_ring(builder)
    files.back_up(files.builder, files.ring)
    _print_text(
        session,
        f"Reassigned {report.changed_partitions} ({100 * report.changed_partitions / builder.partition_count:.2f}%) "
        f"partitions. Balance is now {report.balance:.2f}. Dispersion is now {report.dispersion:.2f}",
    )
    if arguments.debug:
        _print_text(session, f"version {version} -> {builder.version}; {_details(report)}")
    notes = _notes(builder, report)
    for note in notes:
        _print_text(session, f"NOTE: {note}")
    return EXIT_WARNING if notes else EXIT_OK


def _details(report: RebalanceReport) -> str:
    return (
        f"{report.placed_count} replicas placed, {report.moved_count} moved; "
        f"removed devices: {', '.join(map(str, report.removed_devices)) or 'none'}; "
        f"left for later: {report.misplaced_count} partitions, {report.surplus_count} replicas"
    )


def _print_text(session: RingBuilderSession, text: str) -> None:
    """Prints a line, except with --json, where the report has the same information."""
    if not session.arguments.json:
        session.say(text)


def _is_worth_it(report: RebalanceReport, builder: RingBuilder) -> bool:
    if report.placed_count or report.removed_devices or not report.changed_partitions:
        return True
    return (
        abs(report.balance_before - report.balance) >= _GAIN_PERCENT
        or abs(report.dispersion_before - report.dispersion) >= _GAIN_PERCENT
        or 100 * report.changed_partitions / builder.partition_count >= _GAIN_PERCENT
    )


def _unchanged_reason(session: RingBuilderSession, builder: RingBuilder, report: RebalanceReport) -> str:
    wait_s = builder.seconds_until_moves(session.files.now_s())
    if wait_s and (report.misplaced_count or report.surplus_count):
        return (
            f"No partitions could be reassigned: {report.misplaced_count + report.surplus_count} wait until "
            f"min_part_hours ({builder.min_part_hours}) have passed, in {views.clock_text(wait_s)}."
        )
    if session.files.ring_state(builder) != "up-to-date":
        return "No partitions needed to be reassigned. The ring file is not up to date: write it with write_ring."
    return "No partitions needed to be reassigned."


def _notes(builder: RingBuilder, report: RebalanceReport) -> list[str]:
    """Returns hints on what the operator should do next."""
    notes = []
    if report.misplaced_count or report.surplus_count:
        notes.append(
            f"{report.misplaced_count} partitions should be dispersed better and {report.surplus_count} replicas are "
            f"still to be moved: push this ring, wait at least {builder.min_part_hours} hours, and rebalance again."
        )
    if report.dispersion > _NOTE_PERCENT:
        required = builder.plan().required_overload
        hint = f"an overload of {100 * required:.2f}% or other weights would" if required else "more devices would"
        notes.append(f"Dispersion of {report.dispersion:.2f}: {hint} keep replicas apart.")
    return notes


def _report_dict(report: RebalanceReport, builder: RingBuilder, is_saved: bool) -> dict[str, object]:
    return {
        "is_saved": is_saved,
        "version": builder.version,
        "changed_partitions": report.changed_partitions,
        "moved_replicas": report.moved_count,
        "placed_replicas": report.placed_count,
        "removed_devices": list(report.removed_devices),
        "misplaced_partitions": report.misplaced_count,
        "surplus_replicas": report.surplus_count,
        "balance_before": report.balance_before,
        "balance": report.balance,
        "dispersion_before": report.dispersion_before,
        "dispersion": report.dispersion,
    }


def _set_replicas(session: RingBuilderSession) -> int:
    builder = session.files.load()
    builder.set_replicas(session.arguments.replicas)
    session.files.save(builder)
    session.say(f"The replica count is now {builder.replicas:.6f}. The change takes effect at the next rebalance.")
    return EXIT_OK


def _set_overload(session: RingBuilderSession) -> int:
    text = session.arguments.overload
    try:
        overload = float(text[:-1]) / 100 if text.endswith("%") else float(text)
    except ValueError:
        raise RingBuilderCommandError(
            f"overload is {text!r}: expected a factor like 0.1 or a percentage like 10%"
        ) from None
    builder = session.files.load()
    builder.set_overload(overload)
    session.files.save(builder)
    session.say(f"The overload factor is now {100 * overload:.2f}% ({overload:.6f}).")
    if overload > 1 and not text.endswith("%"):
        session.warn(f"warning: {text} means {100 * overload:g}%; write {text}% if that is what you meant")
        return EXIT_WARNING
    return EXIT_OK


def _set_min_part_hours(session: RingBuilderSession) -> int:
    builder = session.files.load()
    builder.set_min_part_hours(session.arguments.hours)
    session.files.save(builder)
    session.say(f"The minimum number of hours before a partition can be reassigned is now {builder.min_part_hours}.")
    return EXIT_OK


def _pretend(session: RingBuilderSession) -> int:
    builder = session.files.load()
    builder.pretend_min_part_hours_passed()
    session.files.save(builder)
    session.say("Every partition may move at the next rebalance.")
    return EXIT_OK


def _change_power(change: Callable[[RingBuilder], None], then: str, session: RingBuilderSession) -> int:
    """Takes one step of an increase of the partition power. `then` is what the operator does after distributing it."""
    builder = session.files.load()
    if builder.is_changed:
        raise RingBuilderCommandError("the builder has changes that are not in its table yet: rebalance it first")
    change(builder)
    session.files.save(builder)
    session.files.back_up(session.files.builder)
    following = (
        "" if builder.next_part_power is None else f", and the next partition power is {builder.next_part_power}"
    )
    session.say(f"The partition power is {builder.part_power}{following}.")
    session.say(f"Run write_ring, and copy the ring to all nodes.{then}")
    return EXIT_OK


def _advancing(expected: str) -> Callable[[RingBuilder], None]:
    return lambda builder: builder.advance_part_power(expected)


def _write_ring(session: RingBuilderSession) -> int:
    arguments, files = session.arguments, session.files
    builder = files.load()
    if arguments.format_version == 1 and arguments.dev_id_bytes != 2:
        raise RingBuilderCommandError("--dev-id-bytes needs --format-version 2: version 1 has ids of 2 bytes")
    files.save_ring(builder, arguments.format_version, arguments.dev_id_bytes)
    files.back_up(files.ring)
    session.say(f"{files.ring} written: version {builder.version}, format {arguments.format_version}")
    if builder.is_changed:
        session.warn("warning: the builder has changes that take effect only after a rebalance")
        return EXIT_WARNING
    return EXIT_OK


def _write_builder(session: RingBuilderSession) -> int:
    files = session.files
    if presence.exists(files.builder):
        raise RingBuilderCommandError(
            f"{files.builder} exists already; it is not overwritten, because a ring has less information "
            "than its builder"
        )
    builder = RingBuilder.from_ring(load(files.ring), session.arguments.min_part_hours)
    files.save(builder)
    files.back_up(files.builder)
    session.say(
        f"{files.builder} written. A ring does not record move times, overload or pending device removals, so "
        "these were not restored."
    )
    return EXIT_OK


Command = Callable[[RingBuilderSession], int]
_READ_ONLY: dict[str, Command] = {
    "show": views.show,
    "search": devices.search,
    "list_parts": devices.list_parts,
    "validate": views.validate,
    "version": views.version,
}
_MUTATING: dict[str, Command] = {
    "create": _create,
    "add": devices.add,
    "set_weight": devices.set_weight,
    "set_region": devices.set_region,
    "set_zone": devices.set_zone,
    "set_info": devices.set_info,
    "remove": devices.remove,
    "rebalance": _rebalance,
    "set_replicas": _set_replicas,
    "set_overload": _set_overload,
    "set_min_part_hours": _set_min_part_hours,
    "pretend_min_part_hours_passed": _pretend,
    "dispersion": views.dispersion,
    "write_ring": _write_ring,
    "write_builder": _write_builder,
    "prepare_increase_partition_power": partial(_change_power, _advancing("settled"), _RELINK),
    "increase_partition_power": partial(_change_power, _advancing("prepared"), _CLEAN_UP),
    "cancel_increase_partition_power": partial(_change_power, RingBuilder.cancel_part_power, _CLEAN_UP),
    "finish_increase_partition_power": partial(_change_power, _advancing("increased"), ""),
}


if __name__ == "__main__":
    sys.exit(main())
