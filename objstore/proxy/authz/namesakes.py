"""The names by which stored grants tell a user from an earlier one of the same name. The module is pure.

    test:ann            the first user of the configuration with that name, or a user of LDAP or Keystone
    test::id/2/ann      the user of the configuration with that name after two removals: its generation is 2
    test::id/AIDA…      an IAM user or a role; one that release 0.6 or earlier created has its plain name too

Clients read and write plain names, which proxy/authz/iam/grantees.py translates. A caller's REMOTE_USER has its ID, and
also `.not:test:ann` if grants to the plain name are meant for someone else. See doc/formats/grants.md.
"""

import re
from collections.abc import Iterable
from functools import lru_cache

from objstore.core.usage import counted_name

ID_MARK = ":id/"
"""What precedes the ID among a caller's names. No later user or role gets such a name."""
_NOT = ".not:"
_OF_GENERATION = re.compile(rf"([^:]+):{ID_MARK}(\d{{1,9}})/(.+)", re.ASCII)


def generation_id(user: str, generation: int) -> str:
    """Returns the ID of one generation of account:user."""
    account, _, name = user.partition(":")
    return f"{account}:{ID_MARK}{generation}/{name}"


def generation_name(user: str, generation: int) -> str:
    """Returns the name under which grants to one generation of account:user are stored."""
    return generation_id(user, generation) if generation else user


def split_generation(name: str) -> tuple[str, int] | None:
    """Reverses generation_id(), or returns None for any other name."""
    found = _OF_GENERATION.fullmatch(name)
    return None if found is None else (f"{found[1]}:{found[3]}", int(found[2]))


def bound_groups(user: str, own_id: str) -> tuple[str, str]:
    """Returns the groups of a caller to whom only the grants to its ID apply."""
    return own_id, _NOT + user


def generation_groups(user: str, generation: int) -> tuple[str, ...]:
    """Returns the groups that state a user's generation. The first generation needs none."""
    return bound_groups(user, generation_id(user, generation)) if generation else ()


def generation_in(groups: Iterable[str], user: str) -> int:
    """Reverses generation_groups()."""
    found = (split_generation(group) for group in groups if ID_MARK in group)
    return next((each[1] for each in found if each is not None and each[0] == user), 0)


def counted_generation(user: str, generation: int) -> str:
    """Returns the counted_name() of one generation of account:user."""
    return counted_name(user, str(generation or ""))


@lru_cache(maxsize=4096)
def counted_caller(groups: str) -> str:
    """Returns the counted_name() of a REMOTE_USER, or "" if it has no user."""
    own = groups.split(",")
    user = next((group for group in own if ":" in group), "")
    ids = (group.partition(ID_MARK)[2].partition("/")[0] for group in own if ID_MARK in group)
    return counted_name(user, next(ids, "") if _NOT + user in own else "")


@lru_cache(maxsize=4096)
def granted_groups(groups: str) -> frozenset[str]:
    """Returns the groups of a REMOTE_USER to which an ACL can grant something."""
    found = frozenset(groups.split(","))
    return found - {group.removeprefix(_NOT) for group in found if group.startswith(_NOT)}


def granted_names(names: Iterable[str], groups: str) -> frozenset[str]:
    """Returns the names by which policies and S3 ACLs know a caller, given its plain names and its REMOTE_USER."""
    if _NOT not in groups:
        return frozenset(names)
    own = groups.split(",")
    ids = (group for group in own if ID_MARK in group)
    return frozenset(name for name in (*names, *ids) if _NOT + name not in own)
