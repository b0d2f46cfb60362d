"""Whose rights the key of a temporary URL or a form stands for. See doc/formats/grants.md.

A key is stored with its author, and only the author is shown that key. Every other owner is shown a personal key in its
place, which is derived from it with a secret of the cluster. No user can therefore keep a key that stands for another.
A request that is signed with either kind is allowed only if that user could make it now (check.py).
"""

import hmac
from collections.abc import Collection, Iterable, Sequence
from typing import Protocol

from objstore.http.wsgi.environ import REMOTE_USER, Environ
from objstore.proxy.authz.access_keys import Identify
from objstore.proxy.authz.iam.principal import user_in
from objstore.proxy.authz.namesakes import generation_in, generation_name

LINK_HOLDER = "objstore.link_holder"
"""The environ key of the Identify of the user whose key has signed a request. A key without an author sets none."""
AUTHORS = {"temp-url-key": "objstore-link-author", "temp-url-key-2": "objstore-link-author-2"}
"""The system metadata with the author of each key of an account or a container, by the key's name."""
_KEY_DIGITS = 48


class LinkHolders(Protocol):
    """The users of an auth filter as holders of keys. A holder is a user's stored name (namesakes.py)."""

    def link_holder(self, holder: str) -> Identify | None:
        """Returns None if the filter does not have the user any more. Raises UserDirectoryUnavailable."""

    def personal_keys(self, holder: str, key: bytes) -> Sequence[bytes]:
        """Returns the valid personal keys for a stored one, with this site's first, or none for an unlisted user."""

    def possible_owners(self, account: str, administrators: Collection[str]) -> Iterable[str]:
        """Returns the holders who can own a storage account. administrators: The groups that its ACL makes owners."""


def holder_of(environ: Environ) -> str:
    """Returns the stored name of a request's user."""
    groups = environ.get(REMOTE_USER) or ""
    user = user_in(groups)
    return generation_name(user, generation_in(groups.split(","), user))


def personal_key(secret: bytes, holder: str, key: bytes) -> bytes:
    text = b"\0".join([b"objstore link key", holder.encode("utf-8", "surrogateescape"), key])
    return hmac.digest(secret, text, "sha256").hex()[:_KEY_DIGITS].encode()
