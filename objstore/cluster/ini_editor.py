"""Edits of ini files that keep their comments, their layout, their line endings and a byte order mark.

ConfigUpdater 4.3 cannot follow the syntax of runtime/config/inifile.py. Depending on `empty_lines_in_values`, it either
rejects a comment between the lines of a value, or deletes an indented key after an empty line when it changes the key
above.
"""

import codecs
import re
from pathlib import Path

from objstore.core.text_files import decoded
from objstore.runtime.config.comments import without_comment
from objstore.runtime.config.inifile import LineKind, ParsedLine, lines_of
from objstore.runtime.disk.fs import Fs

_LINE_END = re.compile(rb"\r\n?|\n")


class IniEditor:
    """The text of one ini file, as read_text() returns it. str() returns the edited text."""

    def __init__(self, text: str) -> None:
        self._lines = _lines(text)

    def __str__(self) -> str:
        texts, is_in_value = [], False
        for line in self._lines:
            if line.kind in (LineKind.HEADER, LineKind.ENTRY):
                if is_in_value and line.text.startswith((" ", "\t")):
                    texts.append("")  # The indented line would otherwise continue the value above it.
                is_in_value = line.kind is LineKind.ENTRY
            elif line.kind is LineKind.EMPTY:
                is_in_value = False
            texts.append(line.text)
        return "".join(f"{text}\n" for text in texts)

    @property
    def sections(self) -> list[str]:
        return [line.section for line in self._lines if line.kind is LineKind.HEADER]

    def has(self, section: str, key: str) -> bool:
        return bool(self._indexes(section, key))

    def set(self, section: str, key: str, value: str, after: str = "") -> None:
        """Changes a value. A new key is placed as by add()."""
        is_set = any(self._lines[index].is_set for index in self._indexes(section, key))
        self.put(section, key, entry_text(key, value, is_set=is_set), after)

    def put(self, section: str, key: str, text: str, after: str = "") -> None:
        """Works like set() with a result of entry_text()."""
        indexes = self._indexes(section, key)
        if not indexes:
            self.add(section, text, after)
            return
        old, (first, *others) = self._lines[indexes[0]], _lines(text, section)
        for index in reversed(indexes[1:]):
            del self._lines[index]
        self._lines[indexes[0] : indexes[0] + 1] = [_with_comment_of(old, first), *others]

    def remove(self, section: str, key: str) -> None:
        """Removes a key, if it exists, with all lines of its value."""
        for index in reversed(self._indexes(section, key)):
            del self._lines[index]

    def add(self, section: str, text: str, after: str = "") -> None:
        """Inserts lines after the key `after`, or else after the last key of a section, which is added if necessary."""
        if section not in self.sections:
            self.add_section(section)
        end = self._end(section, after)
        self._lines[end:end] = _lines(text, section)

    def add_section(self, section: str, after: str = "") -> None:
        """Adds an empty section after the section `after`, or else at the end."""
        end = self._end(after) if after else len(self._lines)
        is_apart = not end or self._lines[end - 1].kind is LineKind.EMPTY
        self._lines[end:end] = _lines(f"[{section}]" if is_apart else f"\n[{section}]")

    def has_comment(self, section: str, comment: str) -> bool:
        return ParsedLine(LineKind.COMMENT, comment, section) in self._lines

    def remove_comment(self, section: str, comment: str) -> None:
        self._lines = [line for line in self._lines if line != ParsedLine(LineKind.COMMENT, comment, section)]

    def _indexes(self, section: str, key: str) -> list[int]:
        return [index for index, line in enumerate(self._lines) if line.key == key and line.section == section]

    def _end(self, section: str, key: str = "") -> int:
        """Returns the index after a key, or else after a section's last key. Later comments describe what follows."""
        indexes = (key and self._indexes(section, key)) or [
            index
            for index, line in enumerate(self._lines)
            if line.section == section and (line.key or line.kind is LineKind.HEADER)
        ]
        return indexes[-1] + 1


def entry_text(key: str, value: str, *, is_set: bool) -> str:
    """Returns the lines of a key. Empty lines of the value are left out, because what follows them is another key."""
    return re.sub(r"[\r\n]\s*", "\n    ", f"{'set ' * is_set}{key} = {value}").rstrip()


def _lines(text: str, section: str = "") -> list[ParsedLine]:
    return list(lines_of(text.removesuffix("\n"), section)) if text else []


def _with_comment_of(old: ParsedLine, new: ParsedLine) -> ParsedLine:
    """Returns the new line with the comment at the end of the old one, unless that would become a part of the value."""
    value = without_comment(old.key, old.value)
    comment = old.value.removeprefix(value) if value else f" {old.value}".rstrip()
    if without_comment(new.key, new.value + comment) != new.value:
        return new
    return new._replace(text=new.text + comment, value=new.value + comment)


def encoding_of(file: Path) -> str:
    return "latin-1" if file.name == "swift.conf" else "utf-8"


def read_text(file: Path) -> str:
    """Returns a file's text, with line feeds and no byte order mark. Raises OSError or TextEncodingError."""
    return decoded(file.read_bytes(), encoding_of(file))


def encoded_like(file: Path, text: str) -> bytes:
    """Encodes a text with the encoding, the byte order mark and the first line ending of a file. Raises OSError."""
    present = file.read_bytes()
    mark = codecs.BOM_UTF8 if present.startswith(codecs.BOM_UTF8) else b""
    line_end = _LINE_END.search(present)
    return mark + text.encode(encoding_of(file)).replace(b"\n", line_end[0] if line_end else b"\n")


def write_text(file: Path, text: str, fs: Fs) -> None:
    """Replaces a file, and keeps its mode. Raises OSError."""
    fs.replace_file(str(file), encoded_like(file, text), mode=file.stat().st_mode & 0o777)
