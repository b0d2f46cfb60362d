"""Translates between the users that a client names in an ACL and their stored names (proxy/authz/namesakes.py).

A new grant is stored for the user who has the name now. A grant to a removed user is not shown, so a client that edits
an ACL and stores it again grants nothing to a namesake.
"""

import json
from collections.abc import Callable
from dataclasses import replace
from functools import cache

from objstore.http.wsgi.environ import Environ
from objstore.proxy.authz import swift_acl
from objstore.proxy.authz.access_keys import UserDirectoryUnavailable
from objstore.proxy.authz.iam.directory import IamDirectory
from objstore.proxy.authz.iam.sealed_ids import OWNER_BYTES_MAX
from objstore.proxy.authz.iam.service import IDENTITIES, IdentityService
from objstore.proxy.authz.namesakes import ID_MARK, generation_id, generation_name, split_generation
from objstore.proxy.authz.s3_acl import Grant, Grants

Translation = Callable[[str], str | None]
"""Returns a grantee in its other form, or None to leave its grant out."""


class Grantees:
    """The lookups of one request."""

    def __init__(self, identities: IdentityService) -> None:
        self._identities = identities
        self._directory = cache(self._read)

    def stored(self, name: str) -> str:
        """Returns the name under which a new grant is stored. Raises UserDirectoryUnavailable."""
        if (pinned := split_generation(name)) is not None:
            return generation_name(*pinned)
        return self._names(name, fresh=True)[0] if _is_user(name) and ID_MARK not in name else name

    def shown(self, stored: str) -> str | None:
        """Returns the name that clients see, or None if the user has been removed.

        If the user cannot be looked up, the result is an ID, which stored() turns back into the same grantee.
        """
        try:
            return self._shown(stored) if _is_user(stored) else stored
        except UserDirectoryUnavailable:
            return stored if ID_MARK in stored else generation_id(stored, 0)

    def _shown(self, stored: str) -> str | None:
        if ID_MARK not in stored:
            return stored if stored in self._names(stored, fresh=False) else None
        if (pinned := split_generation(stored)) is not None:
            name, generation = pinned
            if generation < self._identities.generation(name):
                return None
            return name if stored in self._names(name, fresh=False) else stored
        for fresh in (False, True):  # The cached directory may be older than the grant.
            directory = self._directory(stored.partition(":")[0], fresh)
            if directory is not None and (found := directory.name_with_id(stored)) is not None:
                return found if stored in self._names(found, fresh=fresh) else stored
        return None

    def _names(self, name: str, *, fresh: bool) -> list[str]:
        """Returns the stored names of a name's present user, or else of its next one. New grants get the first."""
        if not self._identities.is_external(name):
            directory = self._directory(name.partition(":")[0], fresh)
            if directory is not None and (found := directory.identity_named(name)) is not None:
                return [directory.id_name(found), *([] if found.is_bound else [name])]
        return [generation_name(name, self._identities.generation(name))]

    def _read(self, owner: str, fresh: bool) -> IamDirectory | None:
        is_possible = owner.isprintable() and 0 < len(owner.encode()) <= OWNER_BYTES_MAX
        return self._identities.directory(owner, fresh=fresh) if is_possible else None


def to_stored(environ: Environ) -> Translation:
    """Returns Grantees.stored() for a request. A pipeline without identities stores names as they are."""
    return Grantees(environ[IDENTITIES]).stored if IDENTITIES in environ else str


def to_shown(environ: Environ) -> Translation:
    return Grantees(environ[IDENTITIES]).shown if IDENTITIES in environ else str


def translated_list(acl: str, translate: Translation) -> str:
    """Translates the users of a container ACL in its normalized form."""
    return ",".join(_translated(acl.split(","), translate))


def translated_account_acl(acl: str, translate: Translation) -> str:
    """Translates the users of an account ACL in its normalized form. A malformed one grants nothing, and stays."""
    if swift_acl.parse_account(acl) == swift_acl.AccountAcl():
        return acl
    levels = json.loads(acl)
    translated = {level: _translated(names, translate) for level, names in levels.items()}
    return acl if translated == levels else swift_acl.clean_account(json.dumps(translated))


def translated_grants(grants: Grants, translate: Translation) -> Grants:
    found = (Grant(each.permission, name) for each in grants.grants if (name := translate(each.grantee)) is not None)
    return replace(grants, grants=tuple(dict.fromkeys(found)))


def _translated(names: list[str], translate: Translation) -> list[str]:
    found = [each for each in map(translate, names) if each is not None]
    return names if found == names else list(dict.fromkeys(found))


def _is_user(name: str) -> bool:
    """Returns False for accounts, groups without a colon, referrers and Keystone's wildcards."""
    account, _, user = name.partition(":")
    return bool(account and user) and not account.startswith(".") and "*" not in (account, user)
