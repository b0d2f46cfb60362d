"""A cache of Keystone's validation results, held in this process and, encrypted, in memcached if that is configured.

Read access to memcached reveals no tokens or names, and write access cannot forge an identity: keys are HMACs of
tokens, and values are encrypted with Fernet under a key that only the proxies know.

Invalid tokens are cached separately, briefly and only in this process, so that they can never evict valid ones.
"""

import base64
import dataclasses
import hmac
import json
from collections.abc import Callable
from typing import Any

from cryptography.fernet import Fernet, InvalidToken

from objstore.http.wsgi.environ import CacheService
from objstore.proxy.authz.identity import Identity
from objstore.proxy.middleware.auth.tempauth.tokens import derived_key
from objstore.runtime.cache.memory import MemoryCache

_TOKENS = 8192
_BAD_TOKENS = 8192
_BAD_FOR_S = 30.0


class TokenCache:
    def __init__(
        self,
        secret: bytes,
        life_s: float,
        now: Callable[[], float],
        monotonic: Callable[[], float],
    ) -> None:
        """Creates an empty cache.

        secret: The source of the encryption keys. It must be the same on all proxies.
        life_s: Seconds until a token is validated again, and so the time for which a revoked token is still accepted. 0
        disables the cache.
        now: The wall clock, for times that are shared with Keystone and other proxies.
        monotonic: The clock for entries in this process, so that setting the wall clock back does not prolong them.
        """
        key = derived_key(b"keystone tokens\0" + secret)
        self._names = hmac.digest(key, b"names", "sha256")
        self._fernet = Fernet(base64.urlsafe_b64encode(hmac.digest(key, b"values", "sha256")))
        self._life_s = life_s
        self._now = now
        self._good = MemoryCache(_TOKENS, monotonic)
        self._bad = MemoryCache(_BAD_TOKENS, monotonic)

    def name(self, token: str, *, allow_expired: bool) -> str:
        """Returns the cache key of a token. Lookups that allow an expired token, for a service, use a different key."""
        data = (b"e" if allow_expired else b"v") + token.encode("latin-1", "replace")
        return hmac.digest(self._names, data, "sha256").hex()

    def is_bad(self, name: str) -> bool:
        return self._bad.get(name) is not None

    def find(self, name: str, shared: CacheService | None) -> Identity | None:
        """Returns a cached identity, or None. `shared` is the request's CACHE service."""
        found: Identity | None = self._good.get(name)
        if found is not None or shared is None or not shared.is_shared:
            return found
        decrypted = self._decrypt(name, shared.get(_shared_name(name)))
        if decrypted is None:
            return None
        identity, until = decrypted
        self._keep_locally(name, identity, min(self._life_s, until - self._now()))
        return identity

    def keep(self, name: str, identity: Identity | None, shared: CacheService | None, *, allow_expired: bool) -> None:
        """Caches a validation result. `identity` is None for an invalid token."""
        if not self._life_s:
            return
        if identity is None:
            self._bad.set(name, True, min(_BAD_FOR_S, self._life_s))
            return
        now = self._now()
        seconds = self._life_s if allow_expired else min(self._life_s, identity.expires - now)
        if seconds <= 0:
            return
        self._keep_locally(name, identity, seconds)
        if shared is not None and shared.is_shared:
            shared.set(_shared_name(name), self._encrypt(name, identity, now + seconds), max(1.0, seconds))

    def _keep_locally(self, name: str, identity: Identity, seconds: float) -> None:
        if seconds > 0:
            self._good.set(name, identity, seconds)

    def _encrypt(self, name: str, identity: Identity, until: float) -> str:
        record = {"name": name, "until": until, "identity": dataclasses.asdict(identity)}
        return self._fernet.encrypt(json.dumps(record).encode()).decode()

    def _decrypt(self, name: str, value: Any) -> tuple[Identity, float] | None:
        """Decrypts a shared entry. Returns None if it is absent, expired, forged or belongs to another token."""
        if not isinstance(value, str):
            return None
        try:
            record = json.loads(self._fernet.decrypt(value.encode("ascii", "replace")))
            # Reject a value that was copied from another token's key.
            if record["name"] != name or record["until"] <= self._now():
                return None
            fields = record["identity"]
            return Identity(**{**fields, "roles": tuple(fields["roles"])}), record["until"]
        except InvalidToken, ValueError, KeyError, TypeError:
            return None


def _shared_name(name: str) -> str:
    return f"objstore/keystone/{name}"
