"""Edits of single keys in ini files, which are collected and checked in memory before any file is written."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from objstore.cluster.etc_checksums import require_intact
from objstore.cluster.ini_editor import IniEditor, encoding_of, entry_text, read_text, write_text
from objstore.runtime.config.inifile import DEFAULT, IniEntry, IniFile, read_ini
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs


@dataclass(frozen=True, slots=True)
class IniPlace:
    """One key in a section. `path` is a file or a directory of *.conf files."""

    path: Path
    section: str
    key: str


class IniDraft:
    """The files of a node with pending edits. Methods raise ConfigError or OSError."""

    def __init__(self) -> None:
        self._texts: dict[Path, str] = {}
        self._parsed: dict[Path, IniFile] = {}

    def read(self, path: Path) -> IniFile:
        if path not in self._parsed:
            require_intact(path)
            self._parsed[path] = read_ini(path, encoding_of(path), self._texts)
        return self._parsed[path]

    def line(self, place: IniPlace) -> str:
        """Returns the key's line, or "" if there is none."""
        entry = self._entries(place).get(place.key)
        return "" if entry is None else entry_text(place.key, entry.value, is_set=entry.is_set)

    def line_for(self, place: IniPlace, value: str | None) -> str:
        """Returns the line that gives a key this value, even if [DEFAULT] has the key too, or "" for None."""
        is_shadowed = ":" in place.section and place.key in self.read(place.path).defaults
        return "" if value is None else entry_text(place.key, value, is_set=is_shadowed)

    def put(self, lines: Mapping[IniPlace, str]) -> None:
        """Replaces or adds lines, and removes those that are ""."""
        # In a directory, a removal may uncover the same key in an earlier file.
        while pending := {place: line for place, line in lines.items() if self.line(place) != line}:
            path = next(iter(pending)).path
            own = {place: line for place, line in pending.items() if place.path == path}
            self._edit(path, own)
            lines = {place: line for place, line in pending.items() if place not in own or not line}

    def write(self) -> bool:
        """Replaces the changed files, keeping their modes, and returns whether there were any."""
        for file, text in self._texts.items():
            write_text(file, text, Fs())
        return bool(self._texts)

    def _edit(self, path: Path, lines: Mapping[IniPlace, str]) -> None:
        editors: dict[Path, IniEditor] = {}
        for place, line in lines.items():
            file = self._file_for(place)
            if file not in editors:
                editors[file] = IniEditor(self._texts[file] if file in self._texts else read_text(file))
            if line:
                editors[file].put(place.section, place.key, line)
            else:
                editors[file].remove(place.section, place.key)
        self._texts |= {file: str(editor) for file, editor in editors.items()}
        del self._parsed[path]

    def _file_for(self, place: IniPlace) -> Path:
        """A new line stays with its section, because only that file may have a mode that is fit for secrets."""
        known = self._entries(place)
        if entry := known.get(place.key) or known.get("use") or next(iter(known.values()), None):
            return entry.file
        return max(presence.matching(place.path, "*.conf")) if presence.is_dir(place.path) else place.path

    def _entries(self, place: IniPlace) -> Mapping[str, IniEntry]:
        ini = self.read(place.path)
        return ini.defaults if place.section == DEFAULT else ini.entries(place.section)
