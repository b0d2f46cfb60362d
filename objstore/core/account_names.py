"""The short names of accounts, which people read and type: `photos` for the storage account AUTH_photos. Pure.

A name with an underscore is always a full name, so an account such as AUTH_my_team has no short one.
"""

import re

DEFAULT_PREFIX = "AUTH_"
_PREFIX = re.compile(r"[A-Z]+_")
_WITH_SHORT_NAME = re.compile(rf"{DEFAULT_PREFIX}[^_./][^_/]*(/.*)?", re.DOTALL)


def short_account(path: str) -> str:
    """Returns an account, or a path that begins with one, without the default reseller prefix."""
    return path.removeprefix(DEFAULT_PREFIX) if _WITH_SHORT_NAME.fullmatch(path) else path


def full_account(name: str, like: str = DEFAULT_PREFIX) -> str:
    """Returns the storage account for a short or a full name. `like` is an account with the cluster's prefix."""
    prefix = _PREFIX.match(like)
    is_short = name and "_" not in name and not name.startswith(".")
    return prefix[0] + name if prefix and is_short else name
