"""The files of objstore-ring-builder: a builder, the ring next to it, and copies of both in backups/.

A command that changes files holds the directory's .lock, as Swift's tool does, so only one runs at a time.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.ring.builder.file import load_builder, save_builder
from objstore.ring.builder.state import RingBuilder
from objstore.ring.formats.ring_file import RingFileError, load, save
from objstore.runtime.clock import Clock
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

_LOCK_TIMEOUT_S = 15.0
_BUILDER_SUFFIX = ".builder"
_RING_SUFFIX = ".ring.gz"


@dataclass(frozen=True, slots=True)
class RingFiles:
    """The paths of a builder and its ring, with the file system and the clock that are used to write and timestamp
    them."""

    builder: Path
    ring: Path
    fs: Fs
    clock: Clock

    @classmethod
    def of(cls, name: str, fs: Fs, clock: Clock) -> RingFiles:
        """Returns the pair of files, given the name of either the builder or the ring."""
        path = Path(name)
        if path.name.endswith(_RING_SUFFIX):
            return cls(path.with_name(path.name.removesuffix(_RING_SUFFIX) + _BUILDER_SUFFIX), path, fs, clock)
        ring = path.with_name(path.name.removesuffix(_BUILDER_SUFFIX) + _RING_SUFFIX)
        return cls(path, ring, fs, clock)

    @property
    def is_of_cluster(self) -> bool:
        """Whether the files belong to a cluster directory."""
        folder = self.builder.resolve().parent
        return presence.exists(conf := ClusterDirectory(folder.parent).swift_conf) and conf.parent == folder

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Holds the directory's lock. Raises LockTimeout, or OSError if the directory does not exist."""
        with self.fs.lock(str(self.builder.parent / ".lock"), _LOCK_TIMEOUT_S):
            yield

    def now_s(self) -> int:
        return int(self.clock.now().ticks // 100_000)

    def load(self) -> RingBuilder:
        return load_builder(self.builder)

    def save(self, builder: RingBuilder) -> None:
        save_builder(builder, self.builder, self.fs)

    def save_ring(self, builder: RingBuilder, format_version: int | None = None, id_bytes: int = 2) -> None:
        """Writes the ring. Without format_version, the oldest format that can hold it is used, for compatibility."""
        if format_version is None:
            format_version, id_bytes = (1, 2) if builder.id_bytes == 2 else (2, builder.id_bytes)
        save(builder.to_ring(), self.ring, format_version, id_bytes=id_bytes, fs=self.fs)

    def back_up(self, *paths: Path) -> None:
        """Copies the files to backups/<unix time>.<name>."""
        directory = self.builder.parent.absolute() / "backups"
        self.fs.make_directories(str(directory))
        for path in paths:
            self.fs.replace_file(str(directory / f"{self.now_s()}.{path.name}"), path.read_bytes())

    def ring_state(self, builder: RingBuilder) -> str:
        """Compares the ring file with the builder and returns "up-to-date", "obsolete", "not found" or "unreadable"."""
        if not presence.exists(self.ring):
            return "not found"
        try:
            version = load(self.ring).version
        except RingFileError:
            return "unreadable"
        return "up-to-date" if version == builder.version else "obsolete"
