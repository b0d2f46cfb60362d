"""Conversion of the strings that a PasteDeploy factory receives into its typed settings.

PasteDeploy does not pass the section name, so the file is read again to locate an invalid key.
"""

from collections.abc import Mapping
from pathlib import Path

from objstore.runtime.config.errors import ConfigError, with_location
from objstore.runtime.config.inifile import IniFile, read_ini
from objstore.runtime.config.settings import Settings

PASTE_KEYS = frozenset({"use", "here", "__file__", "paste.app_factory", "paste.filter_factory", "pipeline"})
DEFAULT_SWIFT_DIR = "/etc/swift"


def settings_for[S: Settings](
    settings_class: type[S], global_conf: Mapping[str, str], local_conf: Mapping[str, str]
) -> S:
    """Returns the settings of a section. Its own keys override those keys of [DEFAULT] that the class defines.

    Other keys of [DEFAULT] are ignored, because they belong to other sections. Raises ConfigError with every problem.
    """
    known = settings_class.keys()
    pairs = {key: value for key, value in global_conf.items() if key in known}
    pairs.update(local_conf)
    settings, problems = settings_class.from_pairs(pairs, ignore=PASTE_KEYS)
    if problems:
        file = global_conf.get("__file__", "")
        raise ConfigError(with_location(problems, file or "configuration", _section_of(file, local_conf)))
    return settings


def swift_dir_of(global_conf: Mapping[str, str]) -> Path:
    """Returns the directory of swift.conf and the rings, from swift_dir in [DEFAULT]."""
    return Path(global_conf.get("swift_dir") or DEFAULT_SWIFT_DIR)


def _section_of(file: str, local_conf: Mapping[str, str]) -> str:
    """Returns the name of the first section that has all these keys, or '' if there is none."""
    try:
        ini: IniFile = read_ini(Path(file))
    except ConfigError:
        return ""
    for name, entries in ini.sections.items():
        if all(key in entries for key in local_conf):
            return name
    return ""
