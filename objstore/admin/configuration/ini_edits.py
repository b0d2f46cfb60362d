"""Edits of single keys in ini files, which are collected and checked in memory before any file is written.

All other lines stay the same, except that a byte-order mark is removed and foreign line endings are normalized.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from objstore.cluster.etc_checksums import require_intact
from objstore.config.inifile import DEFAULT, IniEntry, IniFile, read_ini
from objstore.core.text_files import decoded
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
            self._parsed[path] = read_ini(path, _encoding(path), self._texts)
        return self._parsed[path]

    def line(self, place: IniPlace) -> str:
        """Returns the key's line, or "" if there is none."""
        entry = self._entry(place)
        return "" if entry is None else _line(place.key, entry.value, is_set=entry.is_set)

    def line_for(self, place: IniPlace, value: str | None) -> str:
        """Returns the line that gives a key this value, even if [DEFAULT] has the key too, or "" for None."""
        is_shadowed = ":" in place.section and place.key in self.read(place.path).defaults
        return "" if value is None else _line(place.key, value, is_set=is_shadowed)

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
            Fs().replace_file(str(file), text.encode(_encoding(file)), mode=file.stat().st_mode & 0o777)
        return bool(self._texts)

    def _edit(self, path: Path, lines: Mapping[IniPlace, str]) -> None:
        entries = {place: self._entry(place) for place in lines}
        last = max(presence.matching(path, "*.conf")) if presence.is_dir(path) else path
        files = {file: self._text(file).split("\n") for file in {each.file for each in entries.values() if each}}
        for place, entry in sorted(entries.items(), key=lambda item: -item[1].line if item[1] else 0):
            if entry is not None:
                text = files[entry.file]
                text[entry.line - 1 : _end(text, entry.line)] = filter(None, [lines[place]])
        added: dict[str, list[str]] = {}
        for place in (place for place, entry in entries.items() if entry is None):
            added.setdefault(place.section, []).append(lines[place])
        for section, new in added.items():
            # A line stays with its section, because only that file may have a mode that is fit for secrets.
            ini = self.read(path)
            known = ini.defaults if section == DEFAULT else ini.entries(section)
            file = known["use"].file if "use" in known else next((each.file for each in known.values()), last)
            _append(files.setdefault(file, self._text(file).split("\n")), section, new)
        self._texts |= {file: "\n".join(text) for file, text in files.items()}
        del self._parsed[path]

    def _entry(self, place: IniPlace) -> IniEntry | None:
        ini = self.read(place.path)
        return (ini.defaults if place.section == DEFAULT else ini.entries(place.section)).get(place.key)

    def _text(self, file: Path) -> str:
        return self._texts[file] if file in self._texts else decoded(file.read_bytes(), _encoding(file))


def _encoding(path: Path) -> str:
    return "latin-1" if path.name == "swift.conf" else "utf-8"


def _line(key: str, value: str, *, is_set: bool) -> str:
    return f"{'set ' * is_set}{key} = {value}".replace("\n", "\n    ").rstrip()


def _is_comment(line: str) -> bool:
    return line.strip().startswith(("#", ";"))


def _end(lines: list[str], number: int) -> int:
    """Returns the index after the last continuation line of the entry on line `number`, which counts from 1."""
    end = number
    for index in range(number, len(lines)):
        if not _is_comment(lines[index]):
            if not lines[index].strip() or lines[index][0] not in " \t":
                break
            end = index + 1
    return end


def _append(lines: list[str], section: str, new: list[str]) -> None:
    """Inserts lines after the last entry of a section, which is added to the file if necessary."""
    end = next((index + 1 for index, line in enumerate(lines) if line.strip() == f"[{section}]"), None)
    if end is None:
        lines += [f"[{section}]", *new, ""] if not lines[-1] else ["", f"[{section}]", *new, ""]
        return
    for index in range(end, len(lines)):
        if lines[index].strip().startswith("["):
            break
        if lines[index].strip() and not _is_comment(lines[index]):
            end = index + 1
    # The empty line keeps an indented header that follows from becoming part of the value.
    lines[end:end] = [*new, ""] if "".join(lines[end : end + 1]).startswith((" ", "\t")) else new
