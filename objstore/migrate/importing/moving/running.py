"""Finds out whether MinIO runs on some drives. It holds no lock and no open file there, and ignores a later fence."""

import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from objstore.core.ellipses import expanded
from objstore.migrate.importing.takeover_errors import TakeoverError
from objstore.migrate.importing.takeover_files import TakeoverFiles
from objstore.runtime.polling import polls

SILENCE_S = 90.0
"""Even an idle MinIO writes to its temporary folder once a minute, unless its scanner is set to the slowest speed."""
_POLL_S = 0.5
_STOP = "stop it, and keep it from starting again"
_VARIABLES = (b"MINIO_VOLUMES", b"MINIO_ENDPOINTS")


@dataclass(frozen=True, slots=True)
class StoppedMinio:
    """used_ns: The time of its last use of the drives. A MinIO in another container shows only by its writes."""

    files: TakeoverFiles
    used_ns: int

    def check(self, drives: Sequence[Path]) -> None:
        """Raises TakeoverError if MinIO runs, or has run since."""
        if (pid := minio_process(drives)) is not None:
            raise TakeoverError(f"MinIO runs on these drives as process {pid}; {_STOP}")
        if self.files.minio_used_ns != self.used_ns:
            raise TakeoverError(f"MinIO has just written to these drives; {_STOP}")


def await_stopped_minio(files: TakeoverFiles, notice: Callable[[str], None], *, waits: bool) -> StoppedMinio:
    """waits: Whether MinIO must have been silent for some time. Raises TakeoverError."""
    minio = StoppedMinio(files, files.minio_used_ns)
    minio.check(files.minios)
    left_s = min(SILENCE_S - (time.time() - minio.used_ns / 1e9), SILENCE_S) if waits else 0.0
    if left_s > 0:
        notice(f"MinIO has used the drives just now; waiting {left_s:.0f} s to be sure that it has stopped")
    for _ in polls(left_s, _POLL_S):
        if files.minio_used_ns != minio.used_ns:
            break
    minio.check(files.minios)
    return minio


def minio_process(drives: Sequence[Path]) -> int | None:
    """Returns the id of a visible process whose command is `minio server` with one of the drives."""
    wanted = set(_identities(map(str, drives)))
    for pid in filter(str.isdecimal, os.listdir("/proc")):
        with suppress(OSError, ValueError):
            program, *words = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
            if b"minio" in os.path.basename(program) and b"server" in words and int(pid) != os.getpid():
                if not wanted.isdisjoint(_identities(_paths_of(pid, words))):
                    return int(pid)
    return None


def _paths_of(pid: str, words: list[bytes]) -> Iterator[str]:
    """Yields each path that a process's arguments may name, as it can be reached from here."""
    with suppress(OSError):
        variables = (each.partition(b"=") for each in Path(f"/proc/{pid}/environ").read_bytes().split(b"\0"))
        words = words + [word for name, _, value in variables if name in _VARIABLES for word in value.split()]
    for word in filter(None, map(os.fsdecode, words)):
        with suppress(ValueError):
            for path in expanded(word):
                path = f"/{path.split('/', 3)[-1]}" if "://" in path else path
                yield f"/proc/{pid}/{'root' if path.startswith('/') else 'cwd/'}{path}"


def _identities(paths: Iterator[str]) -> Iterator[tuple[int, int]]:
    for path in paths:
        with suppress(OSError):
            status = os.stat(path)
            yield status.st_dev, status.st_ino
