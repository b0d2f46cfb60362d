"""The files of a node's checks, through which the console follows a check that another process runs.

DIR/cache/check/lock            locked with flock while a check runs
DIR/cache/check/progress.json   the options, the process and the progress of the running or interrupted check
DIR/cache/check/report.json     the summary of the last finished check, and its first findings
DIR/cache/check/spool.db        the spool of the running or interrupted check, unless it was put elsewhere
"""

import json
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from objstore.cluster.directory import ClusterDirectory
from objstore.core.errors import DomainError, LockTimeout
from objstore.runtime.disk.fs import Fs

FINDINGS_KEPT = 500
_LOCK_S = 2.0
"""The console holds the lock for a moment to learn whether a check runs."""


class CheckIsRunning(DomainError):
    def __init__(self) -> None:
        super().__init__("another check of this cluster is running on this node; wait for it, or stop it")


@dataclass(frozen=True, slots=True)
class CheckDirectory:
    """Every method raises OSError. The files have the names of objects, so only their owner may read them."""

    path: Path

    @classmethod
    def of(cls, directory: ClusterDirectory) -> CheckDirectory:
        return cls(directory.root / "cache" / "check")

    @property
    def spool(self) -> Path:
        return self.path / "spool.db"

    @contextmanager
    def running(self, timeout_s: float = _LOCK_S) -> Iterator[None]:
        """Holds the lock. Raises CheckIsRunning."""
        self.path.mkdir(mode=0o700, parents=True, exist_ok=True)
        with ExitStack() as stack:
            try:
                stack.enter_context(Fs().lock(str(self.path / "lock"), timeout_s))
            except LockTimeout:
                raise CheckIsRunning from None
            yield

    def is_running(self) -> bool:
        try:
            with self.running(0.1):
                return False
        except CheckIsRunning:
            return True

    def progress(self) -> dict[str, Any] | None:
        return self._read("progress.json")

    def report(self) -> dict[str, Any] | None:
        return self._read("report.json")

    def note_progress(self, progress: Mapping[str, object]) -> None:
        self._write("progress.json", progress)

    def note_report(self, report: Mapping[str, object]) -> None:
        self._write("report.json", report)
        (self.path / "progress.json").unlink(missing_ok=True)

    def _read(self, name: str) -> dict[str, Any] | None:
        with suppress(FileNotFoundError, ValueError):
            return dict(json.loads((self.path / name).read_bytes()))
        return None

    def _write(self, name: str, content: Mapping[str, object]) -> None:
        Fs().replace_file(str(self.path / name), json.dumps(content).encode(), 0o600)
