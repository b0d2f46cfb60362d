"""Random keys that users pass to other programs."""

import secrets


def random_key(size_bytes: int) -> str:
    """Returns URL-safe text. It never begins with a hyphen, because `mc` or `swift` would take that for an option."""
    while (key := secrets.token_urlsafe(size_bytes)).startswith("-"):
        pass
    return key
