"""The destination of a synced container, and the authentication of requests to it. Pure.

    //realm/cluster/account/container     signed with the realm's first key: X-Container-Sync-Auth (core/sync_realms.py)
    http[s]://host/v1/account/container   the container's key itself, X-Container-Sync-Key, as Swift did before realms;
                                          only for hosts that the operator allows

The signature covers the percent-encoded path of the request line. See doc/formats/servers.md.
"""

from collections.abc import Collection
from dataclasses import dataclass
from urllib.parse import unquote_to_bytes, urlsplit

from objstore.core.names import quoted, wsgi_of
from objstore.core.sync_realms import Realm, Realms, SignedMessage, signature


@dataclass(frozen=True, slots=True)
class SyncTarget:
    """A container in a remote cluster.

    root: The scheme and host of the cluster.
    path: The percent-encoded path of the container.
    realm: None if the target was given as a URL.
    """

    root: str
    path: str
    realm: Realm | None
    user_key: str

    @classmethod
    def of(cls, target: str, user_key: str, realms: Realms, allowed_hosts: Collection[str]) -> SyncTarget:
        """Parses a container's sync headers. Raises BadRequest if the target is not currently allowed."""
        parts = urlsplit(realms.address(target, allowed_hosts))
        is_by_realm = target.strip().startswith("//")
        realm = realms.of(target.strip()[2:].partition("/")[0]) if is_by_realm else None
        path = quoted(unquote_to_bytes(parts.path.rstrip("/")).decode("utf-8", "surrogateescape"))
        return cls(f"{parts.scheme}://{parts.netloc}", path, realm, user_key)

    @property
    def url(self) -> str:
        return self.root + self.path

    def object_path(self, name: str) -> str:
        return f"{self.path}/{quoted(name)}"

    def credentials(self, method: str, path: str, timestamp: str, nonce: str) -> list[tuple[str, str]]:
        """Returns the authentication headers of one request.

        path: The result of object_path().
        nonce: A hex string that is never used again.
        """
        headers = [("X-Timestamp", timestamp)]
        key = wsgi_of(self.user_key)
        if self.realm is None:
            return [*headers, ("X-Container-Sync-Key", key)]
        signed = signature(self.realm.keys[0], SignedMessage(method, path, timestamp), nonce, key)
        return [*headers, ("X-Container-Sync-Auth", f"{self.realm.name} {nonce} {signed}")]
