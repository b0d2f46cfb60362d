"""The names of settings, and the places in a node's ini files that they stand for.

A name is COMPONENT.KEY. The component is a server (proxy-server), a filter (ratelimit), a daemon (object-auditor) or a
section of swift.conf. A key that several components must agree on, such as reclaim_age, has no component.
"""

import dataclasses
import functools
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from objstore.admin.configuration.ini_edits import IniDraft, IniPlace
from objstore.cluster.configuration.agreement import AGREED, filter_section
from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.local.servers import current_nodes
from objstore.core.errors import DomainError
from objstore.runtime.config.cluster import LIMITS_SECTION, OWN_SECTION, LimitSettings, OwnSettings
from objstore.runtime.config.errors import is_secret
from objstore.runtime.config.factories import APP_GROUP, DAEMON_GROUP, FILTER_GROUP, installed
from objstore.runtime.config.inifile import DEFAULT
from objstore.runtime.config.report import pipeline, section_of
from objstore.runtime.config.server import ROLE_PORTS, ServerSettings
from objstore.runtime.config.settings import did_you_mean
from objstore.runtime.disk import presence

SHARED_KEYS = tuple(key for key, (_, readers) in AGREED.items() if len(readers) > 1)
_OF_ONE_NODE = frozenset(
    """
    bind_ip bind_port swift_dir user devices mount_check recon_cache_path log_file cert_file key_file cert_dir
    proxy_conf cluster_directory keymaster_config_path pending_path rsync_module combine_servers combine_daemons
    share_processes
    """.split()
)
_OTHER_WAYS = {
    "cluster_traffic": "change it with: objstore traffic",
    "upgrade_steps": "only the upgrade changes it",
    "fernet_keys": "change it with: objstore user rotate-tokens",
    "encryption_root_secret": "add another key with: objstore config add-key",
    "auto_create_account_prefix": "it must never change",
    "expiring_objects_account_name": "it must never change",
}
_OF_THE_LOGIN = re.compile(
    r"(console|proxy-server)\.(require_proxy_protocol|dual_stack|max_clients)|\w+\.storage_url_scheme"
    r"|ldapauth\.(start_tls|allow_plaintext|insecure)|authtoken\.(auth_\w+|delay_auth_decision|insecure)"
)
"""The settings with which the console could end every login to itself, and so could not undo its change."""
_USER_IN_URL = re.compile(r"://[^/\s]*@")

SettingField = dataclasses.Field[Any]


class SettingRefused(DomainError):
    """A setting cannot be read or changed as requested. The message is one line, and contains no secret."""


@dataclass(frozen=True, slots=True)
class SettingPlace:
    """A place of a setting. `node` is the storage node whose file it is in, or "" for the other files."""

    place: IniPlace
    node: str = ""


@functools.cache
def components() -> Mapping[str, Mapping[str, SettingField]]:
    """Returns the keys of each component."""
    factories = installed()
    classes: dict[str, list[Any]] = {LIMITS_SECTION: [LimitSettings], OWN_SECTION: [OwnSettings]}
    found: dict[str, list[Any]] = {
        role: [factories.settings_class(APP_GROUP, role.removesuffix("-server")), ServerSettings] for role in ROLE_PORTS
    }
    for group in (FILTER_GROUP, DAEMON_GROUP):
        found |= {name: [factories.settings_class(group, name)] for name in factories.names(group)}
    return {
        name: {key: item for each in own for key, item in each.keys().items() if item.metadata["is_used"]}
        for name, own in (found | classes).items()
    }


def fields_of(name: str) -> list[SettingField]:
    """Returns the definition of a full name in each component that reads it, or [] if this release lacks it."""
    component, _, key = name.rpartition(".")
    readers = AGREED[key][1] if name in SHARED_KEYS else (component,)
    return [components()[each][key] for each in readers if key in components().get(each, {})]


def field_of(name: str) -> SettingField | None:
    """Returns the definition that describes a full name to users, or None if this release lacks it."""
    return next(iter(fields_of(name)), None)


def is_hidden(name: str, value: str = "") -> bool:
    """Returns whether a setting's value must not be shown."""
    key = name.rpartition(".")[2]
    return (is_secret(key) and not key.startswith("active_")) or "salt" in key or bool(_USER_IN_URL.search(value))


def is_of_one_node(name: str) -> bool:
    return name.rpartition(".")[2] in _OF_ONE_NODE


def why_fixed(name: str, *, is_remote: bool) -> str:
    """Returns why a setting cannot be changed, or "" if it can. `is_remote` means through the console."""
    if is_of_one_node(name):
        return "it belongs to each node; edit the node's file in DIR/etc"
    if is_remote and _OF_THE_LOGIN.fullmatch(name):
        return "a wrong value would lock everyone out of the console; run objstore config on a node, with its directory"
    definition = field_of(name)
    is_risky = is_remote and not (definition is not None and definition.metadata["kind"].is_plain)
    on_node = "its value could name a file, code or a server; run objstore config on a node, with its directory"
    return _OTHER_WAYS.get(name.rpartition(".")[2], on_node if is_risky else "")


class NodeCatalog:
    """The settings of one directory. Methods raise ConfigError if a file cannot be parsed."""

    def __init__(self, directory: ClusterDirectory, draft: IniDraft) -> None:
        self._directory = directory
        self._draft = draft

    def names(self) -> list[str]:
        """Returns the full names of all settings that this directory has a place for."""
        own = (f"{name}.{key}" for name, keys in components().items() for key in keys if key not in SHARED_KEYS)
        return [name for name in (*SHARED_KEYS, *own) if self.places(name)]

    def resolve(self, text: str) -> list[str]:
        """Returns the full names for a name that may lack its component. Raises SettingRefused."""
        component, _, key = text.rpartition(".")
        if key in SHARED_KEYS and component:
            raise SettingRefused(f"{text}: all components must agree on this setting, so name it {key}")
        if field_of(text) is not None:
            return [text]
        owners = [f"{name}.{key}" for name, keys in components().items() if key in keys]
        if not component and key.startswith("log_") and key in ServerSettings.keys():
            return [f"{role}.{key}" for role in ROLE_PORTS]
        if not component and key in AGREED and self.places(name := f"{AGREED[key][1][0]}.{key}"):
            return [name]
        present = [name for name in owners if self.places(name)] or owners
        if len(present) == 1 and not component:
            return present
        if present:
            raise SettingRefused(f"{text}: name the setting in full, as one of {', '.join(present)}")
        keys = components().get(component) or {each for keys in components().values() for each in keys}
        hint = did_you_mean(key, keys) or "list the settings with: objstore config get --all"
        raise SettingRefused(f"{text!r:.100}: there is no such setting; {hint}")

    def places(self, name: str) -> list[SettingPlace]:
        """Returns the places of a full name, which are none if the node does not run its component."""
        component, _, key = name.rpartition(".")
        readers = AGREED[key][1] if name in SHARED_KEYS else (component,)
        return [place for each in readers for place in self._places(each, key)]

    def value(self, place: IniPlace) -> str | None:
        """Returns the text that takes effect at a place, or None if the default does."""
        ini = self._draft.read(place.path)
        own, inherited = ini.entries(place.section).get(place.key), ini.defaults.get(place.key)
        is_shadowed = inherited is not None and own is not None and ":" in place.section and not own.is_set
        entry = inherited if own is None or is_shadowed else own
        return None if entry is None else entry.value

    def proxy_section(self, name: str) -> IniPlace | None:
        """Returns the section of one of the proxy's filters. A fault in a storage server's file does not affect it."""
        path = self._directory.proxy_conf
        return self._filter_place(path, name, "") if presence.exists(path) else None

    def _places(self, component: str, key: str) -> Iterator[SettingPlace]:
        if component in (LIMITS_SECTION, OWN_SECTION):
            yield SettingPlace(IniPlace(self._directory.swift_conf, component, key))
            return
        for path, role, node in self._servers:
            if component == role:
                ini = self._draft.read(path)
                section = DEFAULT if key in ServerSettings.keys() else section_of(ini, pipeline(ini)[-1], is_app=True)
                if section is not None:
                    yield SettingPlace(IniPlace(path, section, key), node)
            elif "-" in component:
                if component not in ROLE_PORTS and component.partition("-")[0] == role.partition("-")[0]:
                    yield SettingPlace(IniPlace(path, component, key), node)
            elif (place := self._filter_place(path, component, key)) is not None:
                yield SettingPlace(place, node)

    def _filter_place(self, path: Path, name: str, key: str) -> IniPlace | None:
        """Returns the place of a filter's key, or None if the pipeline in the file at `path` lacks the filter."""
        ini = self._draft.read(path)
        section = filter_section(ini, name)
        if section is None:
            return None
        is_keymaster = name.endswith("keymaster") and key != "keymaster_config_path"
        other = ini.pairs(section).get("keymaster_config_path") if is_keymaster else None
        return IniPlace(Path(other), name, key) if other else IniPlace(path, section, key)

    @functools.cached_property
    def _servers(self) -> list[tuple[Path, str, str]]:
        directory = self._directory
        found = [
            (directory.server_conf(node, kind), f"{kind}-server", node)
            for node in current_nodes(directory)
            for kind in STORAGE_KINDS
        ]
        found += [(directory.proxy_conf, "proxy-server", ""), (directory.console_conf, "console", "")]
        return [each for each in found if presence.exists(each[0])]
