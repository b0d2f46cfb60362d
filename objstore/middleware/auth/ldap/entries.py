"""Pure functions that read a user's name and lock state from a directory entry."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Self

from objstore.middleware.auth.ldap.connection import LdapEntry

LOCK_ATTRIBUTES = ("userAccountControl", "pwdAccountLockedTime", "nsAccountLock")
"""The lock attributes of Active Directory, of OpenLDAP's ppolicy, and of 389 Directory Server and FreeIPA."""
_DISABLED, _LOCKED_OUT = 0x0002, 0x0010
_COMPARED = re.compile(r"(?:^|\()([^()=~<>:]+)=([^()*]*)\{user\}([^()*]*)(?:$|\))")


def is_locked(entry: LdapEntry) -> bool:
    """Returns whether the directory marks a user as disabled or locked. The entry must include LOCK_ATTRIBUTES."""
    control, locked_since, lock = (entry.attributes.get(name.lower(), ()) for name in LOCK_ATTRIBUTES)
    flags = int(control[0]) if control and control[0].isdecimal() else 0
    return bool(flags & (_DISABLED | _LOCKED_OUT) or locked_since or "true" in map(str.lower, lock))


@dataclass(frozen=True, slots=True)
class NameRule:
    """The location of the login name in an entry: in `attribute`, between `before` and `after`."""

    attribute: str
    before: str
    after: str

    @classmethod
    def of(cls, user_filter: str) -> Self | None:
        """Returns the rule for the first attribute that a filter compares with {user}, or None if there is none."""
        found = _COMPARED.search(user_filter)
        return cls(*found.groups()) if found else None

    def name_in(self, entry: LdapEntry, given: str) -> str:
        """Returns the login name as the entry spells it.

        Directories do not distinguish `Bob` from `bob`, but ACLs do. If the entry has several names, the one that
        matches `given` is preferred, and then the first in alphabetical order. If it has none, `given` is returned.
        """
        whole = re.compile(f"{re.escape(self.before)}(.+){re.escape(self.after)}", re.IGNORECASE | re.DOTALL)
        values = entry.attributes.get(self.attribute.lower(), ())
        names = [match[1] for match in map(whole.fullmatch, values) if match]
        same = [name for name in names if name.casefold() == given.casefold()]
        return min(same or names, default=given)
