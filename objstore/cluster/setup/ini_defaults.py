"""Changes keys in one section of an existing configuration."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from objstore.config.inifile import DEFAULT, read_ini
from objstore.core.text_files import decoded
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs


def set_defaults(conf: Path, values: Mapping[str, str]) -> None:
    """Sets keys in [DEFAULT], and leaves all other lines unchanged. A missing key counts as empty."""
    present = read_ini(conf).defaults
    set_entries(conf, DEFAULT, {key: value for key, value in values.items() if value or key in present}, Fs())


def set_entries(conf: Path, section: str, values: Mapping[str, str | None], fs: Fs) -> None:
    """Sets keys in a section, which is added if necessary. None removes a key. All other lines stay unchanged."""
    for key, value in reversed(list(values.items())):
        ini = read_ini(conf)
        entry = (ini.defaults if section == DEFAULT else ini.entries(section)).get(key)
        if value == (entry.value if entry else None):
            continue
        file = entry.file if entry else min(presence.matching(conf, "*.conf")) if presence.is_dir(conf) else conf
        lines, line = decoded(file.read_bytes()).split("\n"), f"{key} = {value}".rstrip()
        headers = [number for number, text in enumerate(lines) if text.strip() == f"[{section}]"]
        if entry:
            lines[entry.line - 1 : entry.line] = [] if value is None else [line]
        elif headers:
            # The empty line keeps an indented key that follows from becoming part of the value.
            is_indented = "".join(lines[headers[0] + 1 : headers[0] + 2]).startswith((" ", "\t"))
            lines.insert(headers[0] + 1, line + "\n" * is_indented)
        else:
            lines.insert(0 if section == DEFAULT else len(lines), f"[{section}]\n{line}\n")
        fs.replace_file(str(file), "\n".join(lines).encode(), mode=file.stat().st_mode & 0o777)
