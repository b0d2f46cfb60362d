"""The steps of `objstore up` that restore a directory from its drives, and find drives that have moved."""

import shlex
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from objstore.admin.node.drive_keeper import directory_secrets, repair_files
from objstore.cli.cluster.options import kms_key, owner_key
from objstore.cli.cluster.options.kms_key import RECOVERY_VARIABLE
from objstore.cli.cluster.options.peers import SECRET_VARIABLE, given_secret
from objstore.cli.environment import secret
from objstore.cli.terminal import CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.etc_checksums import damaged_files
from objstore.cluster.formation.secret import PeerKey
from objstore.cluster.recovery import drive_places, restore
from objstore.cluster.recovery.drive_copies import EtcSnapshot, GenerationRecord, read_record, write_record
from objstore.cluster.recovery.recovery_key import create_recovery_key, read_recovery_key, recovery_secret
from objstore.cluster.recovery.restore import WrongSecret
from objstore.cluster.recovery.sealed_copy import SealingSecret
from objstore.cluster.recovery.survey import FoundDrive, survey
from objstore.cluster.setup.init import InitError, check_directory
from objstore.cluster.setup.replaced_drives import has_replacement
from objstore.core.errors import DomainError
from objstore.ring.identity.drive_label import COPY_PATH
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import expendable

_VARIABLES = {
    "kms": kms_key.VARIABLE,
    "peers": SECRET_VARIABLE,
    "chosen-owner": "OBJSTORE_SECRET_KEY",
    "owner": "OBJSTORE_SECRET_KEY",
    "recovery": RECOVERY_VARIABLE,
}
"""The variables for each kind of secret, beginning with the one that the operator most likely has."""
_RECOVERY_S, _START_S = 10.0, 2.0
"""How long a hung drive delays a recovery, and an ordinary start."""


def recover(directory: ClusterDirectory, drives: Sequence[Path], terminal: Terminal, *, has_peers: bool) -> bool:
    """Prepares the start of a directory that may be empty or outdated, and returns whether DIR/etc was restored.

    has_peers: Whether other nodes can provide the configuration if the drives do not.
    Raises CommandError.
    """
    given = [path.expanduser().absolute() for path in drives]
    with _as_command_errors():
        restore_damaged(directory, given, terminal)
        if directory.exists:
            generation = _replace_outdated(directory, given, terminal)
        else:
            given = given or sorted([*directory.nodes.glob("*/*"), *directory.root.glob("drives/*")])
            generation = _restore_missing(directory, given, terminal, has_peers=has_peers)
        if generation is None:
            return False
        found = _survey(directory, given, _RECOVERY_S, is_restored=True)
        _move(directory, given, found, terminal, is_restored=True)
        # New paths alone must not make this directory newer than a later copy on a drive that is absent now.
        digest = EtcSnapshot.take(directory.etc).header.digest
        write_record(directory, GenerationRecord(generation + 1, digest, generation + 1, time.time_ns() // 1000), Fs())
    if presence.exists(directory.members_file) and (message := expendable.result_of(partial(_catch_up, directory))):
        terminal.say(message)
    return True


def restore_damaged(directory: ClusterDirectory, drives: Sequence[Path], terminal: Terminal) -> None:
    """Restores the damaged files of DIR/etc from the drives. Raises CommandError if one remains."""
    if damaged := damaged_files(directory.etc):
        repair = partial(repair_files, directory, damaged, _given_secrets(terminal.environ), drives)
        restored, failed = expendable.result_of(repair)
        for message in restored:
            terminal.report_problem(f"warning: {message}")
        if failed:
            raise CommandError(*failed)


def announce_recovery_key(
    directory: ClusterDirectory, terminal: Terminal, *, shows_key: bool, is_changed: bool = False
) -> None:
    """Creates the recovery key if there is none, and then says what to keep, unless the drives are folders in DIR.

    is_changed: A secret that the operator may have kept no longer opens the copies, so the advice is repeated.
    """
    try:
        if (key := read_recovery_key(directory.etc)) and not is_changed:
            return
        key = key or create_recovery_key(directory.etc, Fs())
        kinds = {each.kind for each in directory_secrets(directory)}
        if not drive_places.has_outside_drives(directory, drive_places.node_places(directory)):
            return
    except OSError, ConfigError:  # A full directory must start, and the start reports invalid files.
        return
    command = shlex.join([terminal.environ.get("OBJSTORE_COMMAND", "objstore"), "recovery-key", str(directory.root)])
    terminal.say(
        f"Every drive carries an encrypted copy of the configuration. To recover from the loss of {directory.root},"
    )
    terminal.say("you need the drives and one of these secrets. Keep it away from this machine:")
    if "kms" in kinds:
        terminal.say(f"  the key in {kms_key.VARIABLE}")
    if "peers" in kinds:
        terminal.say(f"  the cluster secret ({SECRET_VARIABLE})")
    if "owner" in kinds:
        terminal.say("  the owner's secret key (OBJSTORE_SECRET_KEY)")
    shown = key if shows_key else f"(not a terminal; show it with: {command})"
    terminal.say(
        f"  {'this node' if presence.exists(directory.members_file) else 'this cluster'}'s recovery key {shown}"
    )
    if is_changed:
        terminal.report_problem(
            f"warning: the owner's secret key no longer restores {directory.root} from the drives; keep the recovery "
            f"key, which this command shows: {command}"
        )


def _restore_missing(
    directory: ClusterDirectory, given: Sequence[Path], terminal: Terminal, *, has_peers: bool
) -> int | None:
    """Creates DIR/etc if the drives have a copy, and returns its generation."""
    found = survey(given, _RECOVERY_S)
    if refusals := _minio_refusals(found):
        raise CommandError(*refusals)
    restore.check_one_origin(found)
    for path, drive in found.items():
        if drive.problem:
            terminal.report_problem(f"{path}: {drive.problem}")
    if not any(drive.copy for drive in found.values()):
        return None
    try:
        return _restore(directory, found, _given_secrets(terminal.environ), terminal)
    except WrongSecret as error:
        message = _wrong_secret(error, terminal.environ, f"{directory.root} has no configuration")
        if not has_peers:
            raise CommandError(f"{message} Nothing was changed.") from None
        terminal.report_problem(f"{message} This node waits for a running peer to provide the configuration instead.")
        return None


def _replace_outdated(directory: ClusterDirectory, given: Sequence[Path], terminal: Terminal) -> int | None:
    """Finds the drives of an existing directory. If they have a newer copy, restores it and returns its generation."""
    record = read_record(directory)
    try:
        found = _survey(directory, given, _START_S if record else _RECOVERY_S)
        newer = {
            path: drive
            for path, drive in found.items()
            if drive.copy is not None and (record is None or drive.copy.generation > record.generation)
        }
        own = EtcSnapshot.take(directory.etc) if newer else None
    except ConfigError, DomainError:  # The check of the whole configuration reports this.
        return None
    copies = {path: each.copy for path, each in newer.items() if own and each.copy and own.is_origin_of(each.copy)}
    newest = max(copies.values(), key=lambda header: header.generation, default=None)
    if own is None or newest is None or newest.digest == own.header.digest:
        if newest is not None:
            write_record(directory, GenerationRecord(newest.generation, newest.digest), Fs())
        elif record is not None:
            _save_missed(directory, record, found, terminal)
        _move(directory, given, found, terminal)
        return None
    secrets = [*directory_secrets(directory), *_given_secrets(terminal.environ)]
    try:
        return _restore(directory, {path: found[path] for path in copies}, secrets, terminal)
    except WrongSecret as error:
        raise CommandError(
            _wrong_secret(error, terminal.environ, f"{directory.etc} is older than the configuration on the drives"),
            f"If no such secret is left, rename {COPY_PATH} on every drive, and the older configuration is used.",
        ) from None


def _save_missed(
    directory: ClusterDirectory, record: GenerationRecord, found: Mapping[Path, FoundDrive], terminal: Terminal
) -> None:
    """Saves the changes on drives that were absent during a recovery, if the directory has changed since as well."""
    missed = {path: drive for path, drive in found.items() if drive.copy and record.has_missed(drive.copy)}
    try:
        own = EtcSnapshot.take(directory.etc) if missed else None
        missed = {path: drive for path, drive in missed.items() if own and drive.copy and own.is_origin_of(drive.copy)}
        if not missed:
            return
        secrets = [*directory_secrets(directory), *_given_secrets(terminal.environ)]
        header, content = restore.open_newest(missed, secrets, terminal.report_problem)
        saved = restore.save_beside(directory, header, content, Fs())
        write_record(directory, record._replace(unseen_after=header.generation), Fs())
    except (DomainError, ConfigError, OSError) as error:
        terminal.report_problem(f"warning: a drive keeps changes that this directory lacks: {error}")
        return
    terminal.report_problem(
        f"warning: drives that were absent during the recovery have changes up to {restore.written_at(header)}, which "
        f"this directory lacks, such as removed users or new keys; it has changed since too, so they are only saved in "
        f"{saved}. Compare that with {directory.etc}, and repeat the changes."
    )


def _restore(
    directory: ClusterDirectory, found: Mapping[Path, FoundDrive], secrets: Sequence[SealingSecret], terminal: Terminal
) -> int:
    header, content = restore.open_newest(found, secrets, terminal.report_problem)
    check_directory(directory.root, Fs())
    previous = restore.install(directory, content, Fs())
    terminal.say(f"restored {directory.etc} from the drives, as it was at {restore.written_at(header)}")
    if previous is not None:
        terminal.say(f"the directory had an older configuration, which is now in {previous}")
    return header.generation


def _survey(
    directory: ClusterDirectory, given: Sequence[Path], deadline_s: float, *, is_restored: bool = False
) -> dict[Path, FoundDrive]:
    """Restores missing links, and returns the survey of the given drives and of those that the servers would use."""
    nodes = drive_places.node_places(directory)
    drive_places.restore_links(directory, nodes, Fs(), replaces=is_restored)
    return survey([*given, *(path for node in nodes for path in node.paths)], deadline_s)


def _move(
    directory: ClusterDirectory,
    given: Sequence[Path],
    found: Mapping[Path, FoundDrive],
    terminal: Terminal,
    *,
    is_restored: bool = False,
) -> None:
    nodes = drive_places.node_places(directory)
    for refusal in _minio_refusals(found):
        terminal.report_problem(f"warning: {refusal}")
    for message in drive_places.place_drives(directory, nodes, given, found, Fs()):
        terminal.say(message)
    if nodes and all(node.devices.parent == directory.nodes and not presence.is_dir(node.devices) for node in nodes):
        raise CommandError(
            f"{directory.nodes} does not lead to any drive; name the drives, in any order: objstore up "
            f"{shlex.quote(str(directory.root))} --drives PATH ..."
        )
    absent = drive_places.absent_drives(nodes, given, found, needs_label=is_restored)
    for name in [each for each in absent if not is_restored and has_replacement(directory.nodes / each)]:
        absent.remove(name)
        terminal.report_problem(f"warning: an empty file system is mounted in the place of {name}, and replaces it")
    if absent:
        terminal.report_problem(
            f"warning: drives not found: {', '.join(absent)}; mount them, or name their paths with --drives"
            + ("; they may have a newer configuration, so change nothing until they are back" if is_restored else "")
        )
    with suppress(OSError):  # A full directory must start.
        drive_places.remember_links(directory, drive_places.node_places(directory), Fs())


def _minio_refusals(found: Mapping[Path, FoundDrive]) -> list[str]:
    return list(dict.fromkeys(drive.minio_refusal for drive in found.values() if drive.minio_refusal))


def _catch_up(directory: ClusterDirectory) -> str:
    try:
        return restore.adopt_newer_rings(directory, Fs())
    except (DomainError, OSError) as error:
        return f"warning: the rings could not be compared with those of the other nodes: {error}"


def _given_secrets(environ: Mapping[str, str]) -> list[SealingSecret]:
    found = []
    if key := secret(environ, RECOVERY_VARIABLE):
        found.append(recovery_secret(key))
    if sealing_key := kms_key.given_key(environ):
        found.append(sealing_key)
    if text := given_secret(environ):
        found.append(SealingSecret("peers", PeerKey.derive(text).key))
    if key := _owners_secret(environ):
        found += [SealingSecret("owner", key.encode()), SealingSecret("chosen-owner", key.encode())]
    return found


def _owners_secret(environ: Mapping[str, str]) -> str:
    if key := owner_key.lone_secret(environ):
        return key
    pair = owner_key.chosen_pair(environ)
    return "" if pair is None else pair.secret


def _wrong_secret(error: WrongSecret, environ: Mapping[str, str], situation: str) -> str:
    is_given = any(each.kind in error.kinds for each in _given_secrets(environ))
    cause = "the given secrets do not open it" if is_given else "no secret was given to open it"
    variables = ", or ".join(name for kind, name in _VARIABLES.items() if kind in error.kinds)
    return (
        f"{situation}. The drive {error.drive} has the newest copy, but {cause}. Set {variables}, as the cluster last "
        "had them. Without a secret, objstore rescue copies the unencrypted objects from the drives."
    )


@contextmanager
def _as_command_errors() -> Iterator[None]:
    try:
        yield
    except (DomainError, InitError) as error:
        raise CommandError(str(error)) from None
    except OSError as error:
        raise CommandError(f"{error.filename}: {error.strerror}") from None
