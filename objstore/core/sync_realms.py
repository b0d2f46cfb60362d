"""The realms of container sync: which clusters trust each other, valid sync targets, and request signatures. Pure.

    //realm/cluster/account/container       a cluster in a realm whose key both sides have
    http[s]://host/v1/account/container     a URL, for hosts that the container servers allow

    X-Container-Sync-Auth: realm nonce signature
    signature = hex HMAC-SHA1(realm's key, METHOD LF path LF X-Timestamp LF nonce LF container's key)

The names of realms and clusters are case-insensitive. See doc/formats/servers.md. Source: Swift admin guide, "Container
to container synchronization".
"""

import hmac
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from urllib.parse import unquote, urlsplit

from objstore.core.errors import BadRequest

_SCHEMES = ("http", "https")
_VERSIONS = ("v1", "v1.0")


@dataclass(frozen=True, slots=True)
class Realm:
    """A set of clusters that share keys.

    keys: The first key signs, and all keys are accepted.
    clusters: Maps each cluster's upper-case name to its URL, which ends with /v1/.
    """

    name: str
    keys: tuple[str, ...]
    clusters: Mapping[str, str]

    def is_signed(self, auth: SyncAuth, message: SignedMessage, user_key: str) -> bool:
        """Returns whether one of the realm's keys made this signature. The time does not depend on the result."""
        found = [
            hmac.compare_digest(auth.signature, signature(key, message, auth.nonce, user_key)) for key in self.keys
        ]
        return any(found)


@dataclass(frozen=True, slots=True)
class SignedMessage:
    """The signed parts of a request.

    path: The path including /v1, percent-encoded as in the request line.
    timestamp: X-Timestamp as it was sent.
    """

    method: str
    path: str
    timestamp: str


@dataclass(frozen=True, slots=True)
class SyncAuth:
    """A parsed X-Container-Sync-Auth header."""

    realm: str
    nonce: str
    signature: str

    @classmethod
    def parse(cls, text: str) -> SyncAuth | None:
        """Parses the header. Returns None unless it consists of three ASCII words."""
        words = text.split()
        return cls(words[0].upper(), words[1], words[2]) if len(words) == 3 and text.isascii() else None


@dataclass(frozen=True, slots=True)
class Realms:
    """All realms by upper-case name. `current` is the (realm, cluster) of this cluster."""

    realms: Mapping[str, Realm] = field(default_factory=dict)
    current: tuple[str, str] | None = None

    def of(self, name: str) -> Realm | None:
        return self.realms.get(name.upper())

    def address(self, value: str, allowed_hosts: Collection[str]) -> str:
        """Returns the URL of the container in X-Container-Sync-To, or '' for an empty value. Raises BadRequest."""
        value = value.strip()
        if not value:
            return ""
        if value.startswith("//"):
            return self._by_realm(value)
        try:
            parts = urlsplit(value)
            host = parts.hostname
        except ValueError:
            raise BadRequest(f"X-Container-Sync-To: {value!r} is not a URL") from None
        if parts.scheme not in _SCHEMES:
            raise BadRequest(f"X-Container-Sync-To: expected //realm/cluster/account/container or a URL, got {value!r}")
        version, _, rest = parts.path.strip("/").partition("/")
        names = rest.split("/")
        # The path is restricted, because PUT and DELETE requests are sent to it from inside the operator's network.
        if (
            version not in _VERSIONS
            or len(names) != 2
            or not all(map(_is_name, names))
            or parts.query
            or parts.fragment
        ):
            raise BadRequest(f"X-Container-Sync-To: expected http://host/v1/account/container, got {value!r}")
        if host not in allowed_hosts:
            raise BadRequest(f"X-Container-Sync-To: the host {host!r} is not allowed")
        return value

    def _by_realm(self, value: str) -> str:
        parts = value.rstrip("/")[2:].split("/")
        if len(parts) != 4 or not all(map(_is_name, parts)):
            raise BadRequest(f"X-Container-Sync-To: expected //realm/cluster/account/container, got {value!r}")
        realm = self.of(parts[0])
        if realm is None:
            raise BadRequest(f"X-Container-Sync-To: no realm {parts[0]!r}")
        endpoint = realm.clusters.get(parts[1].upper())
        if endpoint is None:
            raise BadRequest(f"X-Container-Sync-To: no cluster {parts[1]!r} in realm {parts[0]!r}")
        return f"{endpoint.rstrip('/')}/{parts[2]}/{parts[3]}"


def _is_name(text: str) -> bool:
    """Returns whether a path segment is one name. Dot segments and encoded slashes would change the path."""
    name = unquote(text, encoding="latin-1")
    return name not in ("", ".", "..") and not set(name) & set("/?#\0")


def signature(key: str, message: SignedMessage, nonce: str, user_key: str) -> str:
    text = f"{message.method}\n{message.path}\n{message.timestamp}\n{nonce}\n{user_key}"
    return hmac.digest(key.encode("latin-1", "replace"), text.encode("latin-1", "replace"), "sha1").hex()
