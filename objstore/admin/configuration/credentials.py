"""Users, access keys, token keys and root secrets as entries of the cluster's configuration.

Unlike a setting, a credential is never specific to one node. A node therefore publishes the lines that were edited in
its files, whether by a command or by hand.
"""

import enum
import hashlib
from collections.abc import Mapping
from dataclasses import dataclass

from objstore.admin.configuration.catalog import NodeCatalog
from objstore.admin.configuration.ini_edits import IniDraft, IniPlace
from objstore.cluster.configuration.document import ClusterConfig, ConfigEntry
from objstore.proxy.middleware.auth.tempauth.access_keys import CHOSEN_LINE, KEY_LINE
from objstore.proxy.middleware.auth.tempauth.settings import TempauthSettings
from objstore.proxy.middleware.auth.tempauth.users import GENERATION_LINE, PREFIXES
from objstore.proxy.middleware.encryption.keymaster import SECRET
from objstore.proxy.middleware.encryption.root_secrets import decoded
from objstore.runtime.config.errors import ConfigError

ROOT_SECRET = f"keymaster.{SECRET}"
TOKEN_KEYS = "tempauth.fernet_keys"
_PREFIXES = {
    "tempauth": (*PREFIXES, GENERATION_LINE, KEY_LINE, CHOSEN_LINE, "fernet_keys"),
    "ldapauth": (KEY_LINE, CHOSEN_LINE),
    "keymaster": (SECRET,),
}


class Merge(enum.Enum):
    """What a node does with one credential."""

    NOTHING = enum.auto()
    PUBLISH = enum.auto()
    OVERWRITE = enum.auto()
    CONFLICT = enum.auto()


@dataclass(frozen=True, slots=True)
class CredentialState:
    """What a node knows about one credential.

    local: The value in its file, or None.
    seen: The digest of the local value when it was last applied or published, or None if it never was.
    applied, current: The entry that the node has applied, and the cluster's.
    is_first: The node has not published its earlier lines yet.
    """

    name: str
    local: str | None
    seen: str | None
    applied: ConfigEntry | None
    current: ConfigEntry | None
    is_first: bool

    @property
    def is_edited(self) -> bool:
        return self.seen is not None and self.seen != digest(self.local)


def merge(state: CredentialState) -> Merge:
    """Merges a node's line with the cluster's entry. If both have changed, a removal wins, and otherwise the entry."""
    local, current = state.local, state.current
    if local == (current and current.value):
        return Merge.NOTHING
    if current is None:
        return Merge.PUBLISH
    is_outdated = state.seen is None or current != state.applied
    if state.name.startswith(ROOT_SECRET):
        # Objects may depend on either value, so neither is ever replaced or removed.
        return Merge.OVERWRITE if local is None and is_outdated else Merge.CONFLICT
    if _is_revoked(state.name, current.value):
        return Merge.OVERWRITE
    if _is_revoked(state.name, local) or (state.is_edited and (local is None or not is_outdated)):
        return Merge.PUBLISH
    # Nothing shows which of two lines from before the upgrade is the later one.
    is_undecided = state.is_first and current.is_adopted and local is not None
    return Merge.OVERWRITE if is_outdated and not is_undecided else Merge.CONFLICT


def applicable_edits(
    edits: Mapping[str, str | None], base: ClusterConfig, current: ClusterConfig
) -> dict[str, str | None]:
    """Returns those of another node's edits that a node with `current` may repeat. The other node had `base`.

    As in merge(), an edit of an outdated line counts only if it is a removal or a revocation.
    """
    return {
        name: value
        for name, value in edits.items()
        if value is None or _is_revoked(name, value) or current.entries.get(name) == base.entries.get(name)
    }


def without_revoked(edits: Mapping[str, str | None], lines: Mapping[str, str]) -> dict[str, str | None]:
    """Returns the edits except those of keys that are revoked in `lines`, which the sender may have missed."""
    return {name: value for name, value in edits.items() if not _is_revoked(name, lines.get(name))}


def digest(value: str | None) -> str:
    return "" if value is None else hashlib.sha256(value.encode()).hexdigest()[:32]


def is_credential(name: str) -> bool:
    component, _, key = name.partition(".")
    return key.startswith(_PREFIXES.get(component, ()))


def is_valid(name: str, value: str) -> bool:
    """Returns whether the proxy would accept a line."""
    key = name.partition(".")[2]
    if not name.startswith(ROOT_SECRET):
        return not TempauthSettings.from_pairs({key: value})[1]
    try:
        return bool(decoded("", "", key, value))
    except ConfigError:
        return False


class CredentialLines:
    """The credentials in a node's files. Raises ConfigError if a file cannot be parsed.

    values: The value of each line, by name.
    """

    def __init__(self, catalog: NodeCatalog, draft: IniDraft) -> None:
        self._sections = {name: place for name in _PREFIXES if (place := catalog.proxy_section(name))}
        self.values = {
            f"{component}.{key}": entry.value
            for component, place in self._sections.items()
            for key, entry in draft.read(place.path).entries(place.section).items()
            if key.startswith(_PREFIXES[component]) and entry.value
        }

    def place(self, name: str) -> IniPlace | None:
        """Returns None if the node does not run the credential's filter."""
        component, _, key = name.partition(".")
        section = self._sections.get(component)
        return None if section is None else IniPlace(section.path, section.section, key)


def _is_revoked(name: str, value: str | None) -> bool:
    return name.partition(".")[2].startswith(KEY_LINE) and value is not None and value.split()[1:2] == ["revoked"]
