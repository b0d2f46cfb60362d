"""A tempauth user store that reads users and their permissions from an LDAP directory.

A user belongs to an account if they are in the account's member group or administrator group. A directory group never
takes effect through its name alone: the settings name the groups that count, and a name that tempauth would interpret
as a permission (AUTH_test, test:tester, .admin) is ignored.
"""

import hashlib
import hmac
import time
from collections.abc import Callable
from dataclasses import dataclass

from objstore.core.names import has_control_characters
from objstore.proxy.middleware.auth.ldap.connection import (
    LdapConnection,
    LdapEntry,
    LdapServer,
    LdapUnavailable,
    and_filter,
    check_filter,
    escaped,
)
from objstore.proxy.middleware.auth.ldap.entries import (
    EXPIRY_ATTRIBUTE,
    LOCK_ATTRIBUTES,
    NameRule,
    has_expired,
    is_group_of,
    is_locked,
)
from objstore.proxy.middleware.auth.ldap.settings import LdapauthSettings
from objstore.proxy.middleware.auth.tempauth.access import RESELLER_ADMIN, RESELLER_READER
from objstore.proxy.middleware.auth.tempauth.users import ADMIN, User
from objstore.runtime import green
from objstore.runtime.cache.memory import MemoryCache
from objstore.runtime.concurrency.single_flight import FlightAborted, SingleFlight
from objstore.runtime.green import TimedOut

_NAME_CHARACTERS = 255
_GROUPS_AT_MOST = 1000
_CACHE_ENTRIES = 4096
_IDLE_S_MAX = 120.0
"""Firewalls silently drop connections that have been idle for a few minutes."""


@dataclass(frozen=True, slots=True)
class _Lookup:
    """The result of a directory lookup. `user` is None if there is no such user."""

    user: User | None
    is_locked: bool = False


class LdapUsers:
    """A UserStore backed by a directory, shared by the green threads of a process."""

    def __init__(
        self, settings: LdapauthSettings, server: LdapServer, now: Callable[[], float] = time.monotonic
    ) -> None:
        """Raises ValueError if user_filter or group_filter is invalid."""
        self._settings = settings
        self._server = server
        self._cache = MemoryCache(_CACHE_ENTRIES, now)
        self._now = now
        self._name_rule = NameRule.of(settings.user_filter)
        named_by = [self._name_rule.attribute] if self._name_rule else []
        wanted = [*settings.identity_attributes, *LOCK_ATTRIBUTES, EXPIRY_ATTRIBUTE, *named_by]
        self._attributes = tuple(dict.fromkeys(wanted))
        self._lookups: SingleFlight[_Lookup] = SingleFlight()
        self._idle: list[LdapConnection] = []
        self._slots = green.Semaphore(settings.connections)
        check_filter(settings.user_filter.format(user="x"))
        check_filter(settings.group_filter.format(dn="x", user="x"))

    def find(self, identity: str, *, fresh: bool = False) -> User | None:
        """Returns a user of an account, or None. The result may be up to rights_life seconds old.

        fresh: Bypass the cache and also return a locked user, for a login. The lock may have expired, which only the
        directory can determine, in verify_key().

        Raises LdapUnavailable.
        """
        known: _Lookup | None = None if fresh else self._cache.get(identity)
        if known is None:
            known = self._look_up_once(identity)
            self._remember(identity, known)
        return None if known.is_locked and not fresh else known.user

    def _remember(self, identity: str, known: _Lookup) -> None:
        if self._settings.rights_life:
            for name in {identity, known.user.identity if known.user else identity}:
                self._cache.set(name, known, self._settings.rights_life)

    def verify_key(self, user: User, key: str) -> bool:
        """Returns whether the directory accepts a password for the user. Raises LdapUnavailable."""
        if not key or "\0" in key:
            return False
        with self._permit():
            entry = self._with_idle(lambda connection: self._entry(connection, user.name))
            if entry is None or not self._binds(entry.dn, key):
                return False
            if not is_locked(entry):
                return True
            # Either this login has cleared an expired lock, or the directory does not enforce its locks.
            self._cache.delete(user.identity)
            entry = self._with_idle(lambda connection: self._entry(connection, user.name))
            return entry is not None and not is_locked(entry)

    def _binds(self, dn: str, key: str) -> bool:
        # Use a separate connection, because after the bind it has this user's permissions and must not be reused.
        connection = LdapConnection(self._server)
        try:
            return connection.bind(dn, key)
        finally:
            connection.close()

    def close(self) -> None:
        """Closes the idle connections."""
        while self._idle:
            self._idle.pop().close()

    def _look_up_once(self, identity: str) -> _Lookup:
        try:
            return self._lookups.run(identity, lambda: self._look_up(identity))
        except FlightAborted:
            raise LdapUnavailable(f"{self._server}: the lookup was cancelled") from None

    def _look_up(self, identity: str) -> _Lookup:
        account, _, name = identity.partition(":")
        if not (_is_name(account) and _is_name(name) and self._is_plain(account)):
            return _Lookup(None)
        with self._permit():
            return self._with_idle(lambda connection: self._user(connection, account, name))

    def _user(self, connection: LdapConnection, account: str, given: str) -> _Lookup:
        entry = self._entry(connection, given)
        if entry is None:
            return _Lookup(None)
        name = self._name_rule.name_in(entry, given) if self._name_rule else given
        if not _is_name(name):
            return _Lookup(None)
        groups = self._rights(account, self._groups(connection, entry, account, name))
        if groups is None:
            return _Lookup(None)
        return _Lookup(User(account, name, "", groups, None, self._binding(entry, account, name)), is_locked(entry))

    def _entry(self, connection: LdapConnection, name: str) -> LdapEntry | None:
        """Returns the entry of a user, or None unless exactly one entry matches and it has not expired."""
        settings = self._settings
        filter_ = settings.user_filter.format(user=escaped(name))
        found = connection.search(settings.user_base, filter_, self._attributes, at_most=1)
        return found[0] if len(found) == 1 and not has_expired(found[0], time.time()) else None

    def _groups(self, connection: LdapConnection, entry: LdapEntry, account: str, name: str) -> frozenset[str]:
        """Returns the user's groups. Only relevant groups are requested, because directories truncate long results."""
        settings = self._settings
        attribute = settings.group_attribute
        named = "".join(f"({attribute}={escaped(group)})" for group in sorted(self._relevant_groups(account)))
        filter_ = and_filter(settings.group_filter.format(dn=escaped(entry.dn), user=escaped(name)), f"(|{named})")
        found = connection.search(settings.group_base, filter_, (attribute,), at_most=_GROUPS_AT_MOST)
        if len(found) > _GROUPS_AT_MOST:
            raise LdapUnavailable(f"{self._server}: {entry.dn!r} is in more than {_GROUPS_AT_MOST} groups")
        return frozenset(value for group in found for value in group.attributes.get(attribute.lower(), ()))

    def _relevant_groups(self, account: str) -> set[str]:
        """Returns the names of the groups that _rights() checks."""
        settings = self._settings
        ours = (settings.member_group.format(account=account), settings.admin_group.format(account=account))
        return {*ours, settings.reseller_admin_group, settings.reseller_reader_group, *settings.extra_groups} - {""}

    def _rights(self, account: str, groups: frozenset[str]) -> tuple[str, ...] | None:
        """Maps directory groups to tempauth groups.

        Returns None if the user does not belong to the account, whatever other permissions they have, because ACLs that
        name an account match every user who logs in to it.
        """
        settings = self._settings
        is_admin = any(is_group_of(group, settings.admin_group, account) for group in groups)
        if not is_admin and not any(is_group_of(group, settings.member_group, account) for group in groups):
            return None
        rights = [ADMIN] if is_admin else []
        folded = {group.lower() for group in groups}
        if settings.reseller_admin_group.lower() in folded:
            rights.append(RESELLER_ADMIN)
        if settings.reseller_reader_group.lower() in folded:
            rights.append(RESELLER_READER)
        extra = (group for group in settings.extra_groups if group.lower() in folded and self._is_plain(group))
        return (*rights, *extra)

    def _is_plain(self, group: str) -> bool:
        """Returns whether a name cannot be mistaken for an account, a user or a special group."""
        prefixes = tuple(prefix for prefix in self._settings.reseller_prefix if prefix)
        return not (group.startswith((".", *prefixes)) or ":" in group or "," in group)

    def _binding(self, entry: LdapEntry, account: str, name: str) -> str:
        """Returns the value to which the user's tokens are bound. A token becomes invalid when the value changes.

        The value is derived from the entry's DN and from the attributes that change with the user or the password.
        """
        values = [entry.dn]
        for attribute in self._settings.identity_attributes:
            values += [attribute, *entry.attributes.get(attribute.lower(), ())]
        key = f"objstore ldap token of {account}:{name}".encode()
        return hmac.new(key, "\0".join(values).encode("utf-8", "surrogateescape"), hashlib.sha256).hexdigest()[:32]

    # Connections

    def _permit(self) -> _Permit:
        return _Permit(self._slots, self._server)

    def _with_idle[T](self, call: Callable[[LdapConnection], T]) -> T:
        connection = self._connection()
        try:
            result = call(connection)
        except BaseException:
            connection.close()
            raise
        connection.idle_since_s = self._now()
        self._idle.append(connection)
        return result

    def _connection(self) -> LdapConnection:
        """Returns a connection for lookups: an idle one if possible, or else a new one."""
        while self._idle and self._now() - self._idle[0].idle_since_s > _IDLE_S_MAX:
            self._idle.pop(0).close()
        while self._idle:
            connection = self._idle.pop()
            if connection.is_usable:
                return connection
            connection.close()
        connection = LdapConnection(self._server)
        settings = self._settings
        try:
            if settings.bind_dn and not connection.bind(settings.bind_dn, settings.bind_password):
                raise LdapUnavailable(f"{self._server}: rejected bind_dn {settings.bind_dn!r}; check bind_password")
        except BaseException:
            connection.close()
            raise
        return connection


class _Permit:
    """A slot for one use of the directory. Raises LdapUnavailable if no slot becomes free in time."""

    def __init__(self, slots: green.Semaphore, server: LdapServer) -> None:
        self._slots = slots
        self._server = server

    def __enter__(self) -> None:
        try:
            with green.deadline(self._server.timeout_s):
                self._slots.acquire()
        except TimedOut:
            raise LdapUnavailable(f"{self._server}: timed out waiting for a free connection") from None

    def __exit__(self, *_: object) -> None:
        self._slots.release()


def _is_name(text: str) -> bool:
    is_plain = not (has_control_characters(text) or "," in text or text.startswith("."))
    return is_plain and 0 < len(text) <= _NAME_CHARACTERS
