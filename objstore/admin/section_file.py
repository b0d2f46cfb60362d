"""In-place editing of one section of an ini file.

Each change affects one key and immediately replaces the file, preserving its mode.
"""

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.etc_checksums import require_intact
from objstore.cluster.ini_editor import IniEditor, read_text, write_text
from objstore.runtime.config.factories import parse_use
from objstore.runtime.config.inifile import IniEntry, read_ini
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

    def insert(self, key: str, value: str, after: IniEntry | None) -> None:
        """Inserts a key after the entry `after`, or after `use` if `after` is None or is in another file."""
        use = self.entries["use"]
        place = after if after is not None and after.file == use.file else use
        self._edit(place.file, lambda editor: editor.set(self.section, key, value, after=place.key))

    def replace(self, entry: IniEntry, value: str) -> None:
        self._edit(entry.file, lambda editor: editor.set(self.section, entry.key, value))

    def remove(self, entry: IniEntry) -> None:
        self._edit(entry.file, lambda editor: editor.remove(self.section, entry.key))

    def _edit(self, file: Path, change: Callable[[IniEditor], None]) -> None:
        require_intact(file)
        editor = IniEditor(read_text(file))
        change(editor)
        write_text(file, str(editor), self._fs)
        self._ini = read_ini(self.path)
