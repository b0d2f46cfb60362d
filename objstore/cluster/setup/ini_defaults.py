"""Changes keys in one section of an existing configuration."""

from collections.abc import Mapping
from pathlib import Path

from objstore.cluster.ini_editor import IniEditor, read_text, write_text
from objstore.runtime.config.inifile import DEFAULT, read_ini
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs


def set_defaults(conf: Path, values: Mapping[str, str]) -> None:
    """Sets keys in [DEFAULT], and leaves all other lines unchanged. A missing key counts as empty."""
    present = read_ini(conf).defaults
    set_entries(conf, DEFAULT, {key: value for key, value in values.items() if value or key in present}, Fs())


def set_entries(conf: Path, section: str, values: Mapping[str, str | None], fs: Fs) -> None:
    """Sets keys in a section, which is added if necessary. None removes a key. All other lines stay unchanged."""
    for key, value in values.items():
        ini = read_ini(conf)
        entry = (ini.defaults if section == DEFAULT else ini.entries(section)).get(key)
        if value == (entry.value if entry else None):
            continue
        file = entry.file if entry else min(presence.matching(conf, "*.conf")) if presence.is_dir(conf) else conf
        editor = IniEditor(read_text(file))
        if value is None:
            editor.remove(section, key)
        else:
            editor.set(section, key, value)
        write_text(file, str(editor), fs)
