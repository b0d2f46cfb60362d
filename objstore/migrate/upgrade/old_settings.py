"""The settings in swift.conf that only earlier releases have. The functions raise ConfigError or OSError."""

import time
from dataclasses import replace
from ipaddress import IPv4Network, IPv6Network, ip_address
from pathlib import Path
from typing import Any, NamedTuple

from objstore.cluster.configuration import record as config_record
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.ini_editor import IniEditor
from objstore.cluster.local.policy_settings import ENGINE_LINES, policy_sections
from objstore.core.policy import MEMORY_ENGINE, Policies
from objstore.core.upgrade_steps import CONVERT_KEY, EXEMPT_KEY, FORMAT_KEY
from objstore.runtime.config.cluster import ENGINE_KEY, FILE_NAME, OWN_SECTION, PACKED_MODULE, POLICY_SECTION
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.config.inifile import IniFile, read_ini
from objstore.runtime.config.server import networks
from objstore.runtime.config.settings import SettingType, number

_SWIFTS_FORMAT, _WITH_BLOCK_CHECKSUMS, _WITH_DATABASE_CHECKSUMS = 4, 5, 6
_ENGINE_COMMENT = "# Packed objects cannot be read without the next line. To change it, run: objstore engine DIR files"
_FORMAT_COMMENTS = (
    "# Buckets keep their versions in the native format, which needs strong consistency. Do not edit either line: run",
    "# objstore config set DIR NAME=VALUE, which first checks that no bucket depends on it.",
    "# Buckets keep their versions in the native format, which needs strong consistency. "
    "With 6, databases have checksums.",
    "# Do not edit either line: run objstore config set DIR NAME=VALUE, "
    "which first checks that no bucket depends on it.",
    "# Buckets keep their versions in the native format. With 6, databases have checksums.",
)


class OldSettings(NamedTuple):
    """is_packed: Every policy has had the packed engine.
    exempt: The hosts that were admitted without the cluster key.
    """

    stored_format: int
    is_packed: bool
    exempt: tuple[IPv4Network | IPv6Network, ...]

    @property
    def has_block_checksums(self) -> bool:
        return self.stored_format >= _WITH_BLOCK_CHECKSUMS

    @property
    def has_database_checksums(self) -> bool:
        return self.stored_format >= _WITH_DATABASE_CHECKSUMS

    def is_exempt(self, host: str) -> bool:
        """A host name never was."""
        try:
            return any(ip_address(host) in network for network in self.exempt)
        except ValueError:
            return False


def read_old_settings(etc: Path) -> OldSettings:
    ini = read_ini(etc / FILE_NAME, "latin-1")
    modules = {ini.own_pairs_only(each).get(ENGINE_KEY) for each in ini.sections if POLICY_SECTION.fullmatch(each)}
    formats = number(_SWIFTS_FORMAT, _WITH_DATABASE_CHECKSUMS)
    return OldSettings(
        _parsed(ini, FORMAT_KEY, str(_SWIFTS_FORMAT), formats),
        modules == {PACKED_MODULE},
        _parsed(ini, EXEMPT_KEY, "", networks),
    )


def select_packed_engine(editor: IniEditor, policies: Policies) -> None:
    """Release 0.1 reads no section of objstore's own, so this value is all that it refuses."""
    for index, section in policy_sections(editor).items():
        if (policy := policies.by_index(index)) is not None and policy.engine != MEMORY_ENGINE:
            for comment in (_ENGINE_COMMENT, ENGINE_LINES.partition("\n")[0]):
                editor.remove_comment(section, comment)
            editor.remove(section, ENGINE_KEY)
            editor.add(section, ENGINE_LINES)


def remove_retired_lines(editor: IniEditor) -> None:
    for section in policy_sections(editor).values():
        editor.remove(section, CONVERT_KEY)
    for key in (FORMAT_KEY, EXEMPT_KEY):
        editor.remove(OWN_SECTION, key)
    for comment in _FORMAT_COMMENTS:
        editor.remove_comment(OWN_SECTION, comment)


def unset_in_register(directory: ClusterDirectory) -> None:
    """Records removals, which supersede the values in the register once the node runs. Also raises BadFields.

    A node that joins would otherwise try to apply those values.
    """
    record, names = config_record.read_record(directory), [f"{OWN_SECTION}.{key}" for key in (FORMAT_KEY, EXEMPT_KEY)]
    if stored := [name for name in names if record.config.value(name) is not None]:
        config = record.config.changed(dict.fromkeys(stored), "the upgrade", int(time.time()))
        problems = {name: text for name, text in record.problems.items() if name not in names}
        config_record.write_record(directory, replace(record, config=config, problems=problems))


def _parsed(ini: IniFile, key: str, default: str, kind: SettingType) -> Any:
    entry = ini.entries(OWN_SECTION).get(key)
    text = default if entry is None else entry.value
    try:
        return kind.parse(text.strip())
    except ValueError:
        raise ConfigError([ConfigProblem(str(ini.path), OWN_SECTION, key, text, kind.expected)]) from None
