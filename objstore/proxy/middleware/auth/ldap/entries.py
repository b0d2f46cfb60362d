"""Pure functions that read a user's name, lock state and groups from directory entries.

Sources for Active Directory: [MS-ADTS] 3.1.1.4.5.17 (msDS-User-Account-Control-Computed) and [MS-ADA1] 2.1
(accountExpires).
"""

import re
from dataclasses import dataclass
from typing import Self

from objstore.proxy.middleware.auth.ldap.connection import LdapEntry

LOCK_ATTRIBUTES = ("userAccountControl", "msDS-User-Account-Control-Computed", "pwdAccountLockedTime", "nsAccountLock")
"""The lock attributes of Active Directory, of OpenLDAP's ppolicy, and of 389 Directory Server and FreeIPA. Active
Directory reports a lockout only in its computed attribute, which a search must request by name."""
EXPIRY_ATTRIBUTE = "accountExpires"
_DISABLED, _LOCKED_OUT = 0x0002, 0x0010
_TICKS_PER_S, _UNIX_EPOCH_S = 10_000_000, 11_644_473_600
"""Active Directory counts intervals of 100 ns since 1601."""
_NUMBER = re.compile(r"[0-9]{1,20}")
_COMPARED = re.compile(r"(?:^|\()([^()=~<>:]+)=([^()*]*)\{user\}([^()*]*)(?:$|\))")


def is_locked(entry: LdapEntry) -> bool:
    """Returns whether the directory marks a user as disabled or locked. The entry must include LOCK_ATTRIBUTES."""
    stored, computed, locked_since, lock = (entry.attributes.get(name.lower(), ()) for name in LOCK_ATTRIBUTES)
    flags = _number(stored) | _number(computed)
    return bool(flags & (_DISABLED | _LOCKED_OUT) or locked_since or "true" in map(str.lower, lock))


def has_expired(entry: LdapEntry, now_s: float) -> bool:
    """Returns whether a user's account has expired at a Unix time. The entry must include EXPIRY_ATTRIBUTE.

    An account that never expires has the value 0, or the largest 64-bit number.
    """
    ticks = _number(entry.attributes.get(EXPIRY_ATTRIBUTE.lower(), ()))
    return ticks > 0 and ticks / _TICKS_PER_S - _UNIX_EPOCH_S <= now_s


def _number(values: tuple[str, ...]) -> int:
    return int(values[0]) if values and _NUMBER.fullmatch(values[0]) else 0


def is_group_of(group: str, template: str, account: str) -> bool:
    """Returns whether a directory group is the one that a template with {account} names for an account.

    Directories ignore the case of names, but `test` and `TEST` are different accounts, and one group must not open
    every spelling. The account must therefore be in lower case, or be spelled as in the group's name.
    """
    if group.lower() != template.format(account=account).lower():
        return False
    spelled = re.escape(account).join(f"(?i:{re.escape(part)})" for part in template.split("{account}"))
    return account == account.lower() or re.fullmatch(spelled, group) is not None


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
