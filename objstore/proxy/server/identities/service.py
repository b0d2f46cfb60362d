"""The worker's implementation of IdentityService (proxy/authz/iam/service.py).

Whether an external user can have identity policies is recorded in the system metadata of the user's storage account,
which the proxy has cached anyway. Requests of accounts that do not use IAM therefore never read a directory.
"""

import hmac
import random
import secrets
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import REMOTE_USER, RESELLER, Environ, InfoService, WSGIApp
from objstore.http.wsgi.hooks import Authorize
from objstore.http.wsgi.request_notes import notes_of
from objstore.proxy.authz.access_keys import AccessKey, CombinedAccessKeys, Identify
from objstore.proxy.authz.iam.chosen_keys import is_chosen_id
from objstore.proxy.authz.iam.directory import IamDirectory
from objstore.proxy.authz.iam.principal import EXTERNAL_USER, PRINCIPAL, ExternalUser, IamPrincipal
from objstore.proxy.authz.iam.sealed_ids import SealedIds
from objstore.proxy.authz.iam.service import (
    KEYSTONE_ID,
    AccessKeyTaken,
    DirectoryChangeRefused,
    IdentitiesUnavailable,
    policy_generation,
)
from objstore.proxy.authz.identity import IDENTITY, SERVICE_IDENTITY
from objstore.proxy.authz.key_tokens import groups_of
from objstore.proxy.authz.link_keys import LinkHolders
from objstore.proxy.authz.namesakes import counted_caller
from objstore.proxy.server.identities.cache import CachedDirectory, DirectoryCache
from objstore.proxy.server.identities.key_index import ChosenKeyIndex
from objstore.proxy.server.identities.store import MARK, DirectoryStore
from objstore.proxy.server.register import SealedRegisters
from objstore.proxy.server.services import Services
from objstore.runtime import green
from objstore.runtime.config.site import SiteFile

_MARK_S = 0.5
_NEW_KEY_S = 0.05
"""A key that the cached directory lacks may be new. The directory is read again if it is older than this."""
_CACHED_MAX = 10_000
_CHANGE_S, _PAUSE_S = 30.0, 0.05
_CHANGES_KEPT = 32
_OTHER_CREDENTIALS = (
    EXTERNAL_USER, IDENTITY, SERVICE_IDENTITY, RESELLER,
    "HTTP_X_AUTH_TOKEN", "HTTP_X_SERVICE_TOKEN", "HTTP_X_STORAGE_TOKEN",
)  # fmt: skip


class _Mark(NamedTuple):
    """Whether a storage account may have a directory."""

    is_set: bool
    until_s: float
    stamp: int


class StoredIdentities:
    """external_users: The users of the pipeline's auth filters."""

    def __init__(self, services: Services, infos: InfoService, app: WSGIApp) -> None:
        cluster = services.cluster
        derive = partial(_derived, cluster.secrets.prefix + b"\0" + cluster.secrets.suffix)
        self._services = services
        self._infos = infos
        self._sessions_key = derive("sessions")
        prefix = cluster.limits.auto_create_account_prefix
        self._store = DirectoryStore(app, derive("directories"), prefix)
        self._index = ChosenKeyIndex(services, SealedRegisters(app, [derive("keys")], f"{prefix}iam", "keys", "IAM"))
        self._cache = DirectoryCache(services, self._store)
        self._marks: dict[str, _Mark] = {}
        self._changing: dict[str, green.Future] = {}
        site = SiteFile(cluster.swift_dir)
        self.ids = SealedIds(derive("ids"), lambda: site.current().foreign_keys("iam"))
        self.external_users = CombinedAccessKeys()

    def directory(self, owner: str, *, fresh: bool = False) -> IamDirectory | None:
        return (self._cache.current(owner, 0.0) if fresh else self._cache.current(owner)).stored.directory

    def owners(self) -> list[str]:
        """Returns the names of the accounts that have a directory. Raises IdentitiesUnavailable."""
        return self._store.owners()

    def is_external(self, user: str) -> bool:
        return self.external_users.named(user) is not None

    def external_name(self, user: str) -> str | None:
        owner, _, name = user.partition(":")
        identify = self.external_users.named(user) or self.external_users.named(f"{owner}:{name.lower()}")
        if identify is None:
            return None
        environ: Environ = {}
        identify(environ)
        return next((each for each in environ.get(REMOTE_USER, "").split(",") if ":" in each), user)

    def generation(self, user: str) -> int:
        return self.external_users.generation(user)

    def link_holders(self) -> list[LinkHolders]:
        return self.external_users.link_holders

    def authorizer(self) -> Authorize | None:
        return self.external_users.authorize

    def has_account(self, owner: str) -> bool:
        return self.external_users.has_account(owner)

    def can_list_users(self, owner: str) -> bool:
        return bool(self.external_users) and KEYSTONE_ID.fullmatch(owner) is None

    # IAM users and roles

    def find(self, key_id: str) -> AccessKey | None:
        owner = self.ids.owner_of(key_id)
        if owner is None:
            return None
        return self._key(self._cache.current(owner), key_id) or self._key(
            self._cache.current(owner, _NEW_KEY_S), key_id
        )

    def find_chosen(self, key_id: str) -> AccessKey | None:
        if not is_chosen_id(key_id):
            return None
        owner = self._index.last_owner(key_id)
        if owner is not None and (key := self._unexpired(self._cache.current(owner), key_id)) is not None:
            return key
        owner = self._index.owner(key_id, _NEW_KEY_S)
        return None if owner is None else self._unexpired(self._cache.current(owner, _NEW_KEY_S), key_id)

    def _unexpired(self, cached: CachedDirectory, key_id: str) -> AccessKey | None:
        key, until_s = self._key(cached, key_id), cached.expiries.get(key_id)
        return key if until_s is None or self._services.clock.now().seconds < until_s else None

    def named(self, user: str) -> Identify | None:
        """Returns the Identify of account:user or account:role/name. Raises IdentitiesUnavailable."""
        owner, _, name = user.partition(":")
        directory = self.directory(owner) if owner.isprintable() else None
        if directory is None:
            return None
        if name.startswith("role/"):
            role = directory.roles.get(name.removeprefix("role/").lower())
            return None if role is None else partial(_identify, directory.role_principal(role))
        found = directory.users.get(name.lower())
        return None if found is None else partial(_identify, directory.user_principal(found))

    def _key(self, cached: CachedDirectory, key_id: str) -> AccessKey | None:
        if (directory := cached.stored.directory) is None:
            return None
        key = cached.keys.get(key_id) or self._new_key(cached, directory, key_id)
        if key is not None and key.stands_for:  # An owner's service accounts end with that owner.
            holder = directory.users[key.user.partition(":")[2].lower()]
            return key if holder.generation >= self.generation(key.stands_for) else None
        return key

    def _new_key(self, cached: CachedDirectory, directory: IamDirectory, key_id: str) -> AccessKey | None:
        found = _credentials(directory, key_id)
        if found is None:
            return None
        principal, secret, trust, until_s = found
        if until_s is not None:
            cached.expiries[key_id] = until_s
        session_key = _derived(self._sessions_key, f"{key_id}\0{secret}")
        owner, user, identify = directory.owner, principal.names[1], partial(_identify, principal)
        key = AccessKey(
            key_id,
            secret,
            directory.account,
            owner,
            user,
            identify,
            lambda: session_key,
            trust_digest=trust,
            stands_for=principal.stands_for,
            counts_as=principal.counts_as or counted_caller(groups_of(principal)),
        )
        cached.keys[key_id] = key
        return key

    # External users

    def principal(self, environ: Environ, user: ExternalUser) -> IamPrincipal | None:
        if not self._is_marked(environ, user.account):
            return None
        try:
            return _external_principal(self._cache.current(user.owner), user)
        except IdentitiesUnavailable:
            known = self._cache.last_known(user.owner)
            if known is None or _external_principal(known, user) is not None:
                raise
            return None

    def _is_marked(self, environ: Environ, account: str) -> bool:
        """Returns whether an account may have a directory. While its servers are down, the last result stands."""
        clock, mark = self._services.clock, self._marks.get(account)
        stamp = self._services.generations.current("/" + account)
        if mark is not None and mark.stamp == stamp and clock.monotonic() < mark.until_s:
            return mark.is_set
        info = self._infos.account(environ, account)
        if info.exists or info.status in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE):
            is_set = MARK in info.sysmeta
        else:
            is_set = info.is_damaged or mark is None or mark.is_set
        if len(self._marks) >= _CACHED_MAX:
            del self._marks[next(iter(self._marks))]
        self._marks[account] = _Mark(is_set, clock.monotonic() + _MARK_S, stamp)
        return is_set

    # Changes

    def change[T](self, account: str, owner: str, apply: Callable[[IamDirectory], T]) -> T:
        # The changes of one worker take turns, so that only workers compete for the conditional write.
        give_up_s = green.monotonic() + _CHANGE_S
        while (running := self._changing.get(owner)) is not None:
            running.wait()
        self._changing[owner] = done = green.Future()
        try:
            return self._change(account, owner, apply, give_up_s)
        finally:
            del self._changing[owner]
            done.set()

    def erase(self, environ: Environ, account: str, owner: str) -> None:
        self._marks.pop(account, None)
        if not self._is_marked(environ, account):
            return
        # change() is not used, because it would mark the storage account, which may already be gone.
        give_up_s = green.monotonic() + _CHANGE_S
        while green.monotonic() < give_up_s:
            stored = self._store.read(owner)
            if stored.directory is None or stored.directory.account != account:
                return
            try:
                if self._store.write(IamDirectory(account, owner), stored.etag):
                    return
            finally:
                self._cache.invalidate(owner)
            green.sleep(random.uniform(0, _PAUSE_S))
        raise IdentitiesUnavailable(f"the IAM directory of the account {owner!r} is changed too often")

    def _change[T](self, account: str, owner: str, apply: Callable[[IamDirectory], T], give_up_s: float) -> T:
        attempts: dict[str, T] = {}
        claimed: set[str] = set()
        while green.monotonic() < give_up_s:
            stored = self._store.read(owner)
            directory = stored.directory or IamDirectory(account, owner)
            if directory.account != account:
                raise DirectoryChangeRefused(f"The name {owner} in ARNs belongs to the account {directory.account}.")
            for change_id in attempts.keys() & directory.changes:
                return attempts[change_id]
            change_id, chosen = secrets.token_hex(8), directory.chosen_ids()
            directory, unbound = directory.without_outdated(partial(policy_generation, self)), directory.unbound_names()
            attempts[change_id] = apply(directory)
            directory.retired = sorted({*directory.retired, *(unbound - directory.unbound_names())})
            if new_ids := directory.chosen_ids() - chosen - claimed:
                self._claim(owner, new_ids, give_up_s)
                claimed |= new_ids
            directory.changes = [*directory.changes, change_id][-_CHANGES_KEPT:]
            # The mark comes first. Without it, a Deny for an external user would be stored and not applied.
            if not stored.etag or MARK not in self._infos.account({}, account).sysmeta:
                self._store.prepare(account, owner)
            try:
                if self._store.write(directory, stored.etag):
                    return attempts[change_id]
            finally:
                self._cache.invalidate(owner)
            green.sleep(random.uniform(0, _PAUSE_S * min(len(attempts), 10)))
        raise IdentitiesUnavailable(f"the IAM directory of the account {owner!r} is changed too often")

    def _claim(self, owner: str, key_ids: set[str], give_up_s: float) -> None:
        for key_id in key_ids:
            if self.external_users.find(key_id) is not None:
                raise AccessKeyTaken(key_id)
        self._index.claim(owner, key_ids, self._stored_ids, give_up_s)

    def _stored_ids(self, owner: str) -> set[str]:
        directory = self._store.read(owner).directory
        return set() if directory is None else directory.chosen_ids()


def _derived(secret: bytes, purpose: str) -> bytes:
    return hmac.digest(secret, f"objstore iam {purpose}".encode(), "sha256")


def _credentials(directory: IamDirectory, key_id: str) -> tuple[IamPrincipal, str, str, int | None] | None:
    """Returns the principal, the secret, the trust digest and the expiry for the ID of an active key or of a role."""
    user = directory.holder(key_id)
    if user is not None:
        key = user.keys[key_id]
        if user.is_disabled or not key.is_active:
            return None
        return directory.key_principal(user, key_id), key.secret, "", key.service.until_s if key.service else None
    role = next((each for each in directory.roles.values() if each.id == key_id), None)
    return None if role is None else (directory.role_principal(role), role.secret, directory.trust_digest(role), None)


def _external_principal(cached: CachedDirectory, user: ExternalUser) -> IamPrincipal | None:
    if user not in cached.principals:
        if len(cached.principals) >= _CACHED_MAX:
            cached.principals.clear()
        directory = cached.stored.directory
        cached.principals[user] = None if directory is None else directory.external_principal(user)
    return cached.principals[user]


def _identify(principal: IamPrincipal, environ: Environ) -> None:
    """Makes a request that of an IAM user or a role, whatever other credentials it carries."""
    for key in _OTHER_CREDENTIALS:
        environ.pop(key, None)
    environ[PRINCIPAL] = principal
    if principal.stands_for:
        notes_of(environ).counts_as = principal.counts_as
    environ[REMOTE_USER] = groups_of(principal)
