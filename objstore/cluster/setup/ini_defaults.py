"""Changes keys in the [DEFAULT] section of an existing configuration."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from objstore.config.inifile import DEFAULT, read_ini
from objstore.core.text_files import decoded
from objstore.runtime.disk.fs import Fs


def set_defaults(conf: Path, values: Mapping[str, str]) -> None:
    """Sets keys in [DEFAULT], and leaves all other lines unchanged. A missing key counts as empty."""
    for key, value in reversed(list(values.items())):
        entry = read_ini(conf).defaults.get(key)
        if value == (entry.value if entry else ""):
            continue
        file = entry.file if entry else min(conf.glob("*.conf")) if conf.is_dir() else conf
        lines, line = decoded(file.read_bytes()).split("\n"), f"{key} = {value}".rstrip()
        headers = [number for number, text in enumerate(lines) if text.strip() == f"[{DEFAULT}]"]
        if entry:
            lines[entry.line - 1] = line
        elif headers:
            # The empty line keeps an indented key that follows from becoming part of the value.
            is_indented = "".join(lines[headers[0] + 1 : headers[0] + 2]).startswith((" ", "\t"))
            lines.insert(headers[0] + 1, line + "\n" * is_indented)
        else:
            lines.insert(0, f"[{DEFAULT}]\n{line}\n")
        Fs().replace_file(str(file), "\n".join(lines).encode(), mode=file.stat().st_mode & 0o777)
