"""The generations of a directory's copies, and the writer that keeps the copy on each drive up to date.

DIR/.generation has the generation and the digest of the last copy that this directory has made or was restored from. It
is written before any drive, so a drive with a later generation proves that the directory is outdated.

DIR/etc/.generation repeats the generation. If it is earlier, DIR/etc has been replaced by a backup, which must not
count as a change. A DIR/etc that a recovery has set aside is marked instead, because putting it back is deliberate.

A generation is the time of a change in microseconds, and at least one more than the previous generation.

Several processes write copies: the node, and each command that has changed DIR/etc. A snapshot gets its generation
under a lock of DIR, and only while DIR/etc still equals it. A drive's copy is never replaced by an earlier generation.
"""

import hmac
import os
import time
import zlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from typing import NamedTuple

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.recovery import etc_files
from objstore.cluster.recovery.etc_files import GENERATION_FILE, BeingChanged, EtcSignature, NotCopied
from objstore.cluster.recovery.recovery_key import read_recovery_key
from objstore.cluster.recovery.sealed_copy import CopyHeader, SealingSecret, UnusableCopy, read_copy, seal
from objstore.cluster.state import members
from objstore.cluster.trust.certificate import own_fingerprint
from objstore.core.errors import LockTimeout
from objstore.core.wire.identity import cluster_id
from objstore.ring.identity.drive_label import COPY_PATH
from objstore.runtime.concurrency.timed_calls import call_on_drives
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.secret_modes import restrict_to_owner

_DELIBERATE = "any"
_LOCK_S = 1.0
_SILENT, _LOCKED = "it does not respond", "another process is writing it"


class GenerationRecord(NamedTuple):
    """The content of DIR/.generation.

    unseen_after, unseen_before: The generation from which the directory was restored, and the time of that. A copy
    between the two was on a drive that was absent then, and has changes that this directory has never had.
    """

    generation: int
    digest: str
    unseen_after: int = 0
    unseen_before: int = 0

    def has_missed(self, header: CopyHeader) -> bool:
        return self.unseen_after < header.generation < self.unseen_before


def read_record(directory: ClusterDirectory) -> GenerationRecord | None:
    """Returns the record, or None if it is missing, damaged, or belongs to a later DIR/etc."""
    try:
        generation, digest, after, before, *_ = (
            *(directory.root / GENERATION_FILE).read_text(encoding="ascii").split(),
            "0",
            "0",
        )
        of_etc = (directory.etc / GENERATION_FILE).read_text(encoding="ascii").strip()
        if of_etc != _DELIBERATE and int(of_etc) < int(generation):
            return None
        return GenerationRecord(int(generation), digest, int(after), int(before))
    except OSError, ValueError:
        return None


def write_record(directory: ClusterDirectory, record: GenerationRecord, fs: Fs) -> None:
    """Raises OSError. In this order, a crash cannot make DIR/etc look like a backup."""
    fs.update_file(str(directory.etc / GENERATION_FILE), b"%d\n" % record.generation)
    fs.update_file(str(directory.root / GENERATION_FILE), " ".join(map(str, record)).encode() + b"\n")


def mark_as_deliberate(etc: Path, fs: Fs) -> None:
    """Makes a folder count as a change, and not as a backup, if it becomes DIR/etc again. Raises OSError."""
    fs.update_file(str(etc / GENERATION_FILE), f"{_DELIBERATE}\n".encode())


@dataclass(frozen=True)
class EtcSnapshot:
    """DIR/etc at one moment. The generation in its header is 0."""

    header: CopyHeader
    files: bytes = field(repr=False)
    signature: EtcSignature = field(repr=False)

    @classmethod
    def take(cls, etc: Path, signature: EtcSignature | None = None) -> EtcSnapshot:
        """Raises DomainError, ConfigError or OSError."""
        cluster, node, certificate = cluster_id(load_cluster(etc).secrets), "", ""
        if (found := members.read(etc)) is not None:
            certificate = own_fingerprint(etc)
            me = found.by_fingerprint(certificate)
            if me is None:
                raise NotCopied("this node is not a member of its cluster")
            node = me.id
        key = read_recovery_key(etc).encode()
        signature = signature or etc_files.signature_of(etc)
        files = etc_files.encoded(etc, signature)
        return cls(CopyHeader(cluster, node, certificate, 0, hmac.digest(key, files, "sha256").hex()), files, signature)

    def is_origin_of(self, other: CopyHeader) -> bool:
        """Returns whether a copy is one of this directory, and not of another node or an earlier directory.

        A single-machine cluster has no certificate, and gets one when it is opened to other machines.
        """
        return other.cluster == self.header.cluster and self.header.certificate in ("", other.certificate)


@dataclass(frozen=True)
class _Copy:
    """A copy that is sealed only when a drive needs it."""

    header: CopyHeader
    files: bytes
    secrets: Sequence[SealingSecret]
    record: GenerationRecord

    @cached_property
    def data(self) -> bytes:
        return seal(self.header, zlib.compress(self.files), self.secrets)


class CopyResult(NamedTuple):
    """The drives that have the snapshot, and the reason for each usable one that has not.

    is_final: No drive was too slow or locked, so another attempt would have the same result.
    """

    current: list[Path]
    problems: dict[Path, str]
    is_final: bool


class CopyWriter:
    """Brings the copies of one snapshot to drives. It reads a drive's copy again only if its file has changed."""

    def __init__(
        self, directory: ClusterDirectory, snapshot: EtcSnapshot, secrets: Sequence[SealingSecret], fs: Fs
    ) -> None:
        self._directory = directory
        self._snapshot = snapshot
        self._secrets = secrets
        self._fs = fs
        self._copy: _Copy | None = None
        self._known: dict[Path, tuple[tuple[int, ...], CopyHeader | None]] = {}

    def write(self, drives: Mapping[Path, Callable[[], bool]], deadline_s: float) -> CopyResult:
        """Updates the drives. Raises NotCopied, LockTimeout or OSError.

        drives: For each drive, a function that returns whether its servers may use it. The others are skipped.
        deadline_s: The time for reading the drives, and again for writing them.
        """
        calls = {str(drive): partial(self._read, drive, is_usable) for drive, is_usable in drives.items()}
        read = call_on_drives(calls, deadline_s)
        held = {Path(drive): found[0] for drive, found in read.items() if found}
        if not held:
            return CopyResult([], {}, len(read) == len(drives))
        if self._copy is None:
            with self._fs.lock_directory(str(self._directory.root), deadline_s):
                self._copy = self._next_copy([header for header in held.values() if header])
        copy = self._copy
        problems, outdated = {}, []
        for drive, header in held.items():
            if header == copy.header:
                continue
            if header is not None and header.generation > copy.header.generation:
                problems[drive] = "it has a newer configuration than this directory, which the next start will restore"
            elif header is not None and copy.record.has_missed(header):
                problems[drive] = "it has changes that this directory lacks, which the next start will save"
            else:
                outdated.append(drive)
        writes = {str(drive): partial(self._write, drive, copy.header, copy.data) for drive in outdated}
        results = call_on_drives(writes, deadline_s)
        problems |= {drive: results.get(str(drive), _SILENT) for drive in outdated}
        problems = {drive: problem for drive, problem in problems.items() if problem}
        is_final = len(read) == len(drives) and {_SILENT, _LOCKED}.isdisjoint(problems.values())
        return CopyResult([drive for drive in held if drive not in problems], problems, is_final)

    def _next_copy(self, held: Sequence[CopyHeader]) -> _Copy:
        """Chooses and records the snapshot's generation."""
        if etc_files.signature_of(self._directory.etc) != self._snapshot.signature:
            raise BeingChanged(self._directory.etc)
        own, record = self._snapshot.header, read_record(self._directory)
        newest = max(held, key=lambda header: header.generation, default=None)
        if record is None and newest is not None:
            if newest.digest != own.digest:
                raise NotCopied("the drives have another configuration than this directory; restart to restore it")
            record = GenerationRecord(newest.generation, newest.digest)
        if record is None or record.digest != own.digest:
            known = [record.generation if record else 0, newest.generation if newest else 0]
            generation = max(max(known) + 1, time.time_ns() // 1000)
            record = (record or GenerationRecord(0, ""))._replace(generation=generation, digest=own.digest)
        write_record(self._directory, record, self._fs)
        return _Copy(replace(own, generation=record.generation), self._snapshot.files, self._secrets, record)

    def _read(self, drive: Path, is_usable: Callable[[], bool]) -> list[CopyHeader | None]:
        """Returns [] for an unusable drive, and otherwise the header of this directory's copy on it, or [None]."""
        try:
            if not is_usable():
                return []
            restrict_to_owner(drive / COPY_PATH)  # A user who can read the copy can try to guess its secrets.
            status = os.stat(drive / COPY_PATH)
            stamp = status.st_dev, status.st_ino, status.st_ctime_ns
            if drive not in self._known or self._known[drive][0] != stamp:
                copy = read_copy(drive)
                self._known[drive] = stamp, copy.header if copy and self._snapshot.is_origin_of(copy.header) else None
            return [self._known[drive][1]]
        except OSError, UnusableCopy:
            return [None]

    def _write(self, drive: Path, header: CopyHeader, data: bytes) -> str:
        """Replaces a drive's copy atomically, and returns "" or the cause of a failure."""
        path = drive / COPY_PATH
        try:
            # Only the last level is created, so that the directory of a missing drive is not created again.
            path.parent.mkdir(exist_ok=True)
            with self._fs.lock_directory(str(path.parent), _LOCK_S):
                for leftover in path.parent.glob(f".{path.name}.*"):
                    leftover.unlink()
                (found,) = self._read(drive, lambda: True)
                if found is None or (found.generation <= header.generation and found != header):
                    self._fs.replace_file(str(path), data, 0o600)
            self._fs.sync_directory(str(drive))
        except OSError as error:
            return error.strerror or str(error)
        except LockTimeout:
            return _LOCKED
        return ""
