"""Keeps a copy from merging two keys in a cluster that drops a key's leading slash (http/wsgi/leading_slash.py)."""

from objstore.client.account import Account
from objstore.client.copying.errors import NotCopyable


def check_name_is_kept(destination: Account, name: str) -> None:
    """Raises NotCopyable if the destination would take a name for another one, or does not say. Raises ClientError.

    Whether that other key exists does not matter, because a client may write it at any time.
    """
    if not name.startswith("/"):
        return
    collision = f"{name!r} would collide with {name.lstrip('/')!r}"
    if "drop_leading_slash" in destination.info:
        raise NotCopyable(f"{collision} in the destination; rename it, or set drop_leading_slash=no there")
    if not destination.info:
        raise NotCopyable(f"{collision} if the destination drops leading slashes; let it serve /info to rule that out")
