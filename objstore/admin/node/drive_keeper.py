"""Keeps the copy of DIR/etc on every drive up to date, and takes replacement drives into use (cluster/recovery/).

The supervisor runs one pass when it starts, reloads or stops. In between, a thread runs them in the process of which
every directory has exactly one: the agent, or the steps of ring changes.

A command that changes DIR/etc does not wait for that thread, but copies the change itself (durable_changes.py).

A pass also records the hardware of each usable drive (cluster/status/hardware.py), and closes its folders to other
users.

A configuration that could not be started is not copied. In particular, the copies outlive a deletion of DIR.
Neither is one with a damaged file, which a pass restores from the drives instead.
"""

import logging
import math
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from objstore.admin.node.keymaster_check import keymaster_problems
from objstore.admin.reports.progress_monitor import ProgressMonitor
from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.admin.users.removals import check_removals, watch_removals
from objstore.backend.consistency.quorum import majority
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.etc_checksums import MISSING, DamagedFile, damaged_files, record_checksums
from objstore.cluster.formation.secret import is_from_root_keys, read_key
from objstore.cluster.health.preflight import ring_problems
from objstore.cluster.local.identity import inspecting_guards
from objstore.cluster.local.servers import read_servers, recon_directories
from objstore.cluster.recovery.drive_copies import CopyResult, CopyWriter, EtcSnapshot, read_record
from objstore.cluster.recovery.drive_places import NodePlaces, has_outside_drives, node_places, remember_links
from objstore.cluster.recovery.etc_files import BeingChanged, EtcSignature, NotCopied, signature_of
from objstore.cluster.recovery.etc_repair import restore_files
from objstore.cluster.recovery.kms_key import read_kms_key
from objstore.cluster.recovery.recovery_key import FILE_NAME as RECOVERY_KEY
from objstore.cluster.recovery.recovery_key import is_well_formed, read_recovery_key, recovery_secret
from objstore.cluster.recovery.sealed_copy import SealingSecret
from objstore.cluster.recovery.survey import survey
from objstore.cluster.setup.replaced_drives import adopt_replacement
from objstore.cluster.status.hardware import HardwareRecorder
from objstore.cluster.trust.live_traffic import read_policy
from objstore.core.errors import DomainError, LockTimeout
from objstore.ring.builder.file import load_builder
from objstore.ring.identity.drive_guard import DriveGuard
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import is_mounted
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.secret_modes import close_drive
from objstore.runtime.polling import polls
from objstore.runtime.process import expendable, lock
from objstore.runtime.process.worker import Program, Worker

_POLL_S = 1.0
"""The interval between checks of DIR/etc. A change is copied when two checks in a row have seen it."""
_POLLS_PER_PASS = 5
"""The drives are checked at this interval even if nothing has changed, because they may return or be replaced."""
_DRIVES_S, _SUPERVISOR_S = 10.0, 1.0
"""How long a pass waits for the drives, in the thread and in the supervisor."""
_CHANGE_S, _ATTEMPT_S = 30.0, 1.0
"""How long a change waits for most drives, which may have to spin up, and how long each attempt waits for all."""
_PAUSE_S = 0.1
"""The pause between attempts. One ends at once while a drive's last call is overdue, or another change overlaps it."""
_SMALL_BYTES = 1 << 18
"""Every pass verifies the files up to this size. Large rings and builders are verified before they are copied."""
_log = logging.getLogger("objstore.drives")


def directory_secrets(directory: ClusterDirectory) -> Iterator[SealingSecret]:
    """Yields the secrets with which a directory seals its copies. None depends on a root password, which a thief
    could guess. Raises OSError."""
    for source in _SECRET_SOURCES:
        yield from source(directory)


def _recovery_secrets(directory: ClusterDirectory) -> Iterator[SealingSecret]:
    if key := read_recovery_key(directory.etc):
        yield recovery_secret(key)


def _kms_secrets(directory: ClusterDirectory) -> Iterator[SealingSecret]:
    if key := read_kms_key(directory.etc):
        yield key


def _peers_secrets(directory: ClusterDirectory) -> Iterator[SealingSecret]:
    if (peers := read_key(directory.etc)) is not None and not is_from_root_keys(directory.etc):
        yield SealingSecret("peers", peers.key)


def _generated_secrets(directory: ClusterDirectory) -> Iterator[SealingSecret]:
    with suppress(ConfigError):  # The node has no proxy, or no users of its own.
        pairs = [pair for pair in AccessKeyFile.open(directory, Fs()).pairs() if pair.is_owners]
        if pairs and not any(pair.is_chosen for pair in pairs):
            yield SealingSecret("owner", pairs[0].secret.encode())


_SECRET_SOURCES = (_recovery_secrets, _kms_secrets, _peers_secrets, _generated_secrets)


def repair_files(
    directory: ClusterDirectory,
    damaged: Sequence[DamagedFile],
    given: Sequence[SealingSecret] = (),
    drives: Sequence[Path] = (),
) -> tuple[list[str], list[str]]:
    """Works like restore_files(), with these secrets and all that can still be read from the directory."""
    secrets = list(given)
    for source in _SECRET_SOURCES:
        with suppress(DomainError, OSError):
            secrets += source(directory)
    return restore_files(directory, damaged, secrets, Fs(), drives)


def keep_now(directory: ClusterDirectory) -> list[str]:
    """Runs one pass for a process that must have no threads, and returns its problems."""
    check_removals(directory)
    problems: list[str] = expendable.result_of(partial(DriveKeeper(directory).run_pass, _SUPERVISOR_S))
    return problems


def first_copy_problems(directory: ClusterDirectory) -> list[str]:
    """Returns why a disposable directory must not serve: no drive has a copy of its secrets, without which no object
    could be found again. This also works in a process that must have no threads."""
    if not directory.is_disposable:
        return []
    paths = [path for node in node_places(directory) for path in node.paths]
    if any(drive.copy for drive in survey(paths, _SUPERVISOR_S).values()):
        return []
    is_safe, problems = expendable.result_of(partial(_copy_patiently, directory))
    return [] if is_safe else [*problems, "the cluster is not started, because its secrets would be lost with it"]


def copy_change(directory: ClusterDirectory) -> tuple[bool, list[str]]:
    """Copies DIR/etc as it is now. Returns False if the drives need it and none has it, and the problems."""
    try:
        nodes, record = node_places(directory), read_record(directory)
        # Without a record, the directory has never been started, or DIR/etc is a backup. The next start decides.
        if record is None or not has_outside_drives(directory, nodes):
            return True, []
        if not lock.is_held(directory.run):
            found = survey([path for node in nodes for path in node.paths], _DRIVES_S)
            if any(each.copy and each.copy.generation > record.generation for each in found.values()):
                return False, ["the drives have a newer configuration than this directory; start it to restore that"]
    except (DomainError, ConfigError, OSError) as error:
        return False, [_not_copied(error)]
    return _copy_patiently(directory)


def _copy_patiently(directory: ClusterDirectory) -> tuple[bool, list[str]]:
    signature = None
    for _ in polls(_CHANGE_S, _PAUSE_S):
        try:
            if signature is None or signature != signature_of(directory.etc):
                nodes = node_places(directory)
                drives = {path: is_usable for _, path, is_usable in _drives_of(nodes)}
                signature, writer = _new_writer(directory, nodes)
            result = writer.write(drives, _ATTEMPT_S)
            outcome = bool(result.current), _stale(result) or ([] if result.current else ["no drive is usable"])
            if result.is_final or len(result.current) >= majority(len(drives)):
                return outcome
        except (BeingChanged, LockTimeout, FileNotFoundError) as error:  # Another change overlaps this one.
            outcome = False, [_not_copied(error)]
        except (DomainError, ConfigError, OSError) as error:
            return False, [_not_copied(error)]
    return outcome


def with_keeper(program: Program, directory: ClusterDirectory) -> Program:
    """Returns a Program that also runs the passes, the progress monitor and the watch for removed users. Their
    threads may end at any moment."""

    def run(worker: Worker) -> None:
        threading.Thread(target=DriveKeeper(directory).run_forever, daemon=True).start()
        threading.Thread(target=ProgressMonitor(directory, SystemClock()).run_forever, daemon=True).start()
        threading.Thread(target=watch_removals, args=(directory,), daemon=True).start()
        program.run(worker)

    return replace(program, run=run)


class DriveKeeper:
    """The passes of one process."""

    def __init__(self, directory: ClusterDirectory) -> None:
        self._directory = directory
        self._signature: EtcSignature | None = None
        self._writer: CopyWriter | None = None
        self._drives: dict[Path, Callable[[], bool]] = {}
        self._open_folders: dict[Path, list[str]] = {}
        """The problems of close_drive(), which runs once for each drive."""

    def run_forever(self) -> None:
        logged: list[str] = []
        seen, passed, polls = None, None, 0
        while True:
            time.sleep(_POLL_S)
            before, seen, polls = seen, self._current_signature(), polls + 1
            if seen == before and (seen != passed or polls >= _POLLS_PER_PASS):
                passed, polls, problems = seen, 0, self.run_pass(_DRIVES_S)
                for problem in problems:
                    if problem not in logged:
                        _log.warning("%s", problem)
                logged = problems

    def run_pass(self, deadline_s: float) -> list[str]:
        """Updates the drives, and returns a message for each problem."""
        try:
            restored, failed = self._repair()
            stale = [] if failed else _stale(self._current_writer().write(self._drives, deadline_s))
            return [*restored, *failed, *stale, *(text for each in list(self._open_folders.values()) for text in each)]
        except BeingChanged:  # The change causes another pass.
            return []
        except (DomainError, ConfigError, OSError) as error:
            return [_not_copied(error)]
        except Exception as error:  # A failed pass must neither end the loop nor prevent a start.
            _log.exception("unexpected error")
            return [_not_copied(repr(error))]

    def _repair(self) -> tuple[list[str], list[str]]:
        """Restores damaged files. Only a start restores a missing one, because DIR may be about to be deleted."""
        size_bytes_max = _SMALL_BYTES if self._current_signature() == self._signature else math.inf
        found = damaged_files(self._directory.etc, size_bytes_max=size_bytes_max)
        present = [each for each in found if each.symptom != MISSING]
        return repair_files(self._directory, present) if present else ([], [])

    def _current_signature(self) -> EtcSignature | None:
        try:
            return signature_of(self._directory.etc)
        except NotCopied, OSError:
            return None

    def _current_writer(self) -> CopyWriter:
        directory = self._directory
        if self._writer is not None and signature_of(directory.etc) == self._signature:
            return self._writer
        nodes = node_places(directory)
        signature, writer = _new_writer(directory, nodes)
        self._drives, caches = {}, recon_directories(directory)
        for node, path, is_usable in _drives_of(nodes):
            recorder = HardwareRecorder(path, caches.get(node, directory.cache(node)))
            self._drives[path] = partial(self._tend, path, is_usable, recorder)
        self._signature, self._writer = signature, writer
        return writer

    def _tend(self, drive: Path, is_usable: Callable[[], bool], recorder: HardwareRecorder) -> bool:
        """Does the pass's other work on a drive, and returns whether the drive is usable."""
        if adopt_replacement(drive, self._directory):
            _log.info("device=%s: an empty file system is mounted in the drive's place, and will be filled", drive.name)
        recorder.observe(is_usable=(usable := is_usable()))
        if usable and drive not in self._open_folders:
            self._open_folders[drive] = close_drive(drive)
        return usable


def _new_writer(directory: ClusterDirectory, nodes: Sequence[NodePlaces]) -> tuple[EtcSignature, CopyWriter]:
    """Returns the present state of DIR/etc, and its writer. Raises DomainError, ConfigError or OSError."""
    remember_links(directory, nodes, Fs())
    signature = signature_of(directory.etc)
    _require_usable(directory)
    secrets = list(directory_secrets(directory))
    writer = CopyWriter(directory, EtcSnapshot.take(directory.etc, signature), secrets, Fs())
    with suppress(OSError):  # A full directory keeps its older record, to which later changes are edits.
        record_checksums(directory.etc, signature, Fs())
    return signature, writer


def _drives_of(nodes: Sequence[NodePlaces]) -> Iterator[tuple[str, Path, Callable[[], bool]]]:
    """Yields each drive with the name of its node, and a function that returns whether its servers may use it."""
    for node in nodes:
        guards = inspecting_guards(node.servers, accepts_old=True)  # The upgrade copies its first change to them.
        mount_check = any(server.settings.mount_check for server in node.servers)
        for path in node.paths:
            yield node.name, path, partial(_is_usable, path, mount_check, guards)


def _stale(result: CopyResult) -> list[str]:
    return [f"{drive}: its copy of the configuration is not updated: {why}" for drive, why in result.problems.items()]


def _not_copied(cause: object) -> str:
    return f"the configuration is not copied to the drives: {cause}"


def _require_usable(directory: ClusterDirectory) -> None:
    """Raises DomainError or ConfigError if a directory that is restored from these files could not be started."""
    for damaged in damaged_files(directory.etc):
        raise NotCopied(f"{damaged.describe(directory.etc)}; the next start restores it from the drives")
    for builder in presence.matching(directory.etc, "*.builder"):
        load_builder(builder)
    cluster, servers = load_cluster(directory.etc), read_servers(directory)
    read_policy(directory.etc)
    problems = list(ring_problems(cluster, servers))
    problems += [line for each in servers if each.role == "proxy-server" for line in keymaster_problems(each.ini)]
    if not (key := read_recovery_key(directory.etc)):
        problems.append("there is no recovery key; the next start creates one")
    elif not is_well_formed(key):
        problems.append(f"{directory.etc / RECOVERY_KEY} has no valid key; replace it with objstore recovery-key --new")
    if problems:
        raise NotCopied(problems[0])


def _is_usable(drive: Path, mount_check: bool, guards: list[DriveGuard]) -> bool:
    is_present = is_mounted(drive) if mount_check else presence.is_usable_dir(drive)
    return is_present and not any(guard.problem(drive.name) for guard in guards)
