"""A reader of PasteDeploy ini files that also records the file and line of every key.

The source is a file, or a directory whose *.conf files are merged in name order, with later keys winning. Names are
case-sensitive. `#` and `;` begin a comment, also after a value (comments.py), and an indented line continues the
previous value. As in PasteDeploy, a key that is also in [DEFAULT] is ignored in a section unless it is written as
`set key = value`. A byte-order mark and the line endings of other systems are accepted.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from pathlib import Path
from typing import NamedTuple

from objstore.core.text_files import TextEncodingError, decoded
from objstore.runtime.config.comments import without_comment
from objstore.runtime.config.errors import ConfigError, ConfigProblem

DEFAULT = "DEFAULT"
_HEADER = re.compile(r"\[(?P<name>[^]]+)\]")
_OPTION = re.compile(r"(?P<key>.*?)\s*(?:[=:])\s*(?P<value>.*)$")
_REFERENCE = re.compile(r"%\((?P<name>[^)]+)\)s")


class LineKind(Enum):
    EMPTY = auto()
    COMMENT = auto()
    HEADER = auto()
    ENTRY = auto()
    CONTINUATION = auto()
    INVALID = auto()


class ParsedLine(NamedTuple):
    """One line of a file. An entry and its continuations have a key, and their part of the value with any comment."""

    kind: LineKind
    text: str
    section: str
    key: str = ""
    value: str = ""
    is_set: bool = False


@dataclass(frozen=True, slots=True)
class IniEntry:
    """One key in a section. `is_set` is true for `set key = …`, which overrides [DEFAULT] for this section."""

    key: str
    value: str
    file: Path
    line: int
    is_set: bool = False


@dataclass(frozen=True, slots=True)
class IniFile:
    """The sections and defaults of a configuration. `path` is the file or directory that was read."""

    path: Path
    sections: Mapping[str, Mapping[str, IniEntry]]
    defaults: Mapping[str, IniEntry] = field(default_factory=dict)

    @property
    def here(self) -> Path:
        """The value of %(here)s: the directory that contains the file, or the conf.d directory itself."""
        return self.path if self.path.is_dir() else self.path.parent

    def entries(self, section: str) -> Mapping[str, IniEntry]:
        return self.sections.get(section, {})

    def pairs(self, section: str) -> dict[str, str]:
        """Returns the values that a PasteDeploy factory receives: [DEFAULT], plus the section's keys that it does not
        shadow."""
        values = {key: entry.value for key, entry in self.defaults.items()}
        for key, entry in self.entries(section).items():
            if key not in self.defaults or entry.is_set:
                values[key] = entry.value
        return {key: self._expanded(value, values) for key, value in values.items()}

    def own_pairs(self, section: str) -> dict[str, str]:
        """Returns the values for a section that PasteDeploy does not load, such as [object-updater]. The section's own
        keys always override [DEFAULT]."""
        values = {key: entry.value for key, entry in {**self.defaults, **self.entries(section)}.items()}
        return {key: self._expanded(value, values) for key, value in values.items()}

    def own_pairs_only(self, section: str) -> dict[str, str]:
        """Returns the same as own_pairs(), without the keys that are only in [DEFAULT]."""
        known = self.own_pairs(section)
        return {key: known[key] for key in self.entries(section)}

    def shadowed(self, section: str) -> Iterator[tuple[IniEntry, IniEntry]]:
        """Yields each ignored entry of a section with the [DEFAULT] entry that shadows it, if their values differ."""
        for key, entry in self.entries(section).items():
            if not entry.is_set and key in self.defaults and self.defaults[key].value != entry.value:
                yield entry, self.defaults[key]

    def _expanded(self, value: str, names: Mapping[str, str]) -> str:
        """Expands %(here)s and %(other key)s in one pass. An unknown name is left unchanged."""
        if "%(" not in value:
            return value
        known = {"here": str(self.here), "__file__": str(self.path), **names}
        return _REFERENCE.sub(lambda match: known.get(match["name"], match[0]), value)


def read_ini(path: Path, encoding: str = "utf-8", drafts: Mapping[Path, str] | None = None) -> IniFile:
    """Reads a file or a conf.d directory. Raises ConfigError if a file is unreadable or malformed, or repeats a key.

    drafts: Texts to use in place of the content of some files.
    """
    files = _files_of(path)
    if not files:
        raise ConfigError([ConfigProblem(str(path), "", "", "", "at least one *.conf file in this directory")])
    sections: dict[str, dict[str, IniEntry]] = {}
    problems: list[ConfigProblem] = []
    for file in files:
        found, wrong = _scan(file, encoding, (drafts or {}).get(file))
        problems += wrong
        for name, entries in found.items():
            sections.setdefault(name, {}).update(entries)
    if problems:
        raise ConfigError(problems)
    defaults = sections.pop(DEFAULT, {})
    return IniFile(path, sections, defaults)


def read_optional_ini(path: Path) -> IniFile:
    """Like read_ini(), but a missing file is an empty one."""
    try:
        path.stat()
    except FileNotFoundError, NotADirectoryError:
        return IniFile(path, {})
    except OSError as error:
        raise _unreadable(path, error) from None
    return read_ini(path)


def _files_of(path: Path) -> list[Path]:
    try:
        return sorted(each for each in path.iterdir() if each.name.endswith(".conf"))
    except NotADirectoryError, FileNotFoundError:
        return [path]
    except OSError as error:
        raise _unreadable(path, error) from None


def _unreadable(path: Path, error: OSError) -> ConfigError:
    return ConfigError([ConfigProblem(str(path), "", "", "", "a readable file", error.strerror or "")])


def _scan(file: Path, encoding: str, draft: str | None) -> tuple[dict[str, dict[str, IniEntry]], list[ConfigProblem]]:
    try:
        text = decoded(file.read_bytes(), encoding) if draft is None else draft
    except OSError as error:
        raise _unreadable(file, error) from None
    except TextEncodingError as error:
        raise ConfigError([ConfigProblem(f"{file}:{error.line}", "", "", "", "plain text", str(error))]) from None
    sections: dict[str, dict[str, IniEntry]] = {}
    problems: list[ConfigProblem] = []
    for number, line in enumerate(lines_of(text), start=1):
        match line.kind:
            case LineKind.HEADER:
                sections.setdefault(line.section, {})
            case LineKind.ENTRY:
                entry = IniEntry(line.key, line.value, file, number, line.is_set)
                if first := sections[line.section].get(line.key):
                    problems.append(_twice(entry, line.section, first.line))
                sections[line.section][line.key] = entry
            case LineKind.CONTINUATION:
                entry = sections[line.section][line.key]
                sections[line.section][line.key] = replace(entry, value=f"{entry.value}\n{line.value}")
            case LineKind.INVALID:
                where, found = f"{file}:{number}", line.text.strip()[:80]
                problems.append(ConfigProblem(where, line.section, "", "", "[section] or key = value", found))
    for entries in sections.values():
        for key, entry in entries.items():
            if (value := without_comment(key, entry.value)) != entry.value:
                entries[key] = replace(entry, value=value)
    return sections, problems


def lines_of(text: str, section: str = "") -> Iterator[ParsedLine]:
    """Parses each line of a text that begins in `section`."""
    key = ""
    for line in text.split("\n"):
        bare = line.strip()
        if not bare:
            key = ""
            yield ParsedLine(LineKind.EMPTY, line, section)
        elif bare[0] in "#;":
            yield ParsedLine(LineKind.COMMENT, line, section)
        elif line[0] in " \t" and key:
            yield ParsedLine(LineKind.CONTINUATION, line, section, key, bare)
        elif header := _HEADER.fullmatch(bare):
            section, key = header["name"], ""
            yield ParsedLine(LineKind.HEADER, line, section)
        elif section and (option := _OPTION.fullmatch(bare)) and option["key"]:
            key, is_set = option["key"].removeprefix("set ").strip(), option["key"].startswith("set ")
            yield ParsedLine(LineKind.ENTRY, line, section, key, option["value"].strip(), is_set)
        else:
            yield ParsedLine(LineKind.INVALID, line, section)


def _twice(entry: IniEntry, section: str, first_line: int) -> ConfigProblem:
    return ConfigProblem(
        f"{entry.file}:{entry.line}",
        section,
        entry.key,
        entry.value,
        "each key only once",
        f"first on line {first_line}",
    )
