"""A check, before the start, that an encrypting proxy can load its root secrets."""

from collections.abc import Iterator

from objstore.proxy.middleware.encryption.keymaster import SECTION, KeymasterSettings, keyring_of
from objstore.proxy.middleware.encryption.root_secrets import keymaster_settings
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.config.factories import parse_use
from objstore.runtime.config.inifile import IniFile
from objstore.runtime.config.report import pipeline, section_of


def keymaster_problems(proxy: IniFile) -> Iterator[str]:
    """Yields one line for each problem of a file-based keymaster in the pipeline. The lines contain no secrets."""
    for name in pipeline(proxy)[:-1]:
        section = section_of(proxy, name, is_app=False)
        if section is None:
            continue
        entry = proxy.entries(section).get("use")
        if entry is None or not parse_use(entry.value).is_ours or parse_use(entry.value).name != "keymaster":
            continue
        try:
            values = proxy.own_pairs_only(section)
            keyring_of(*keymaster_settings(KeymasterSettings, SECTION, {"__file__": str(proxy.path)}, values))
        except ConfigError as error:
            yield from map(str, error.problems)
