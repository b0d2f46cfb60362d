"""In-place editing of one section of an ini file.

Each change affects one line and immediately replaces the file, preserving its mode. All other lines stay the same,
except that a byte-order mark is removed and foreign line endings are normalized.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.etc_checksums import require_intact
from objstore.config.factories import parse_use
from objstore.config.inifile import IniEntry, read_ini
from objstore.core.text_files import decoded
from objstore.runtime.disk.fs import Fs

_LOCK_S = 10.0


def editing(directory: ClusterDirectory) -> AbstractContextManager[None]:
    """Returns the lock under which users and settings are edited. Entering it may raise LockTimeout."""
    return Fs().lock(str(directory.etc / ".users.lock"), _LOCK_S)


class SectionFile:
    """An editor for one section. `path` is a file or a directory of *.conf files."""

    def __init__(self, path: Path, section: str, fs: Fs) -> None:
        self.path = path
        self.section = section
        self._fs = fs
        self._ini = read_ini(path)

    @classmethod
    def of_filter(cls, path: Path, name: str, fs: Fs) -> SectionFile | None:
        """Returns the section that uses the named filter, or None if there is none. Raises ConfigError."""
        for section, entries in read_ini(path).sections.items():
            use = entries.get("use")
            if section.startswith("filter:") and use is not None and parse_use(use.value).name == name:
                return cls(path, section, fs)
        return None

    @property
    def entries(self) -> Mapping[str, IniEntry]:
        return self._ini.entries(self.section)

    def insert(self, line: str, after: IniEntry | None) -> None:
        """Inserts a line after the entry `after`, or after `use` if `after` is None or is in another file."""
        use = self.entries["use"]
        place = after if after is not None and after.file == use.file else use
        self._edit(place.file, lambda lines: lines.insert(place.line, line))

    def replace(self, entry: IniEntry, value: str) -> None:
        def change(lines: list[str]) -> None:
            lines[entry.line - 1] = f"{entry.key} = {value}"

        self._edit(entry.file, change)

    def remove(self, entry: IniEntry) -> None:
        self._edit(entry.file, lambda lines: lines.pop(entry.line - 1))

    def _edit(self, file: Path, change: Callable[[list[str]], object]) -> None:
        require_intact(file)
        lines = decoded(file.read_bytes()).split("\n")
        change(lines)
        self._fs.replace_file(str(file), "\n".join(lines).encode(), mode=file.stat().st_mode & 0o777)
        self._ini = read_ini(self.path)
