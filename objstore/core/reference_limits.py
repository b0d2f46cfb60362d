"""The limits of a reference: the objects that its writer was allowed to read or delete. The module is pure.

    AUTH_a/photos/*,AUTH_a/docs/a%20b     one limit: every name with the first prefix, and the second name
    AUTH_a/photos/*;AUTH_a/photos/2024/*  two limits, as after a chain of references; a name must be within both
    -                                     a limit that permits nothing

Limits are kept in this text form. The empty text permits everything, so a reference without limits is not restricted.
See doc/formats/objects.md.
"""

from collections.abc import Iterable
from typing import NamedTuple
from urllib.parse import quote

READS = "x-object-sysmeta-reference-reads"
"""Stored on a symlink or a static manifest. The manifest's own segments are exempt, because their ETags fix them."""
DELETES = "x-object-sysmeta-reference-deletes"
"""Stored on a static manifest or a symlink: the segments that are deleted with it, or where a POST is redirected."""
DYNAMIC_READS = "x-object-transient-sysmeta-s3-reference-reads"
"""Stored on a dynamic manifest. A POST can set a header with this prefix, and other POSTs preserve it."""
AUTHORS = "x-object-sysmeta-reference-authors"
"""Stored on a symlink: the users whose present rights it follows (proxy/middleware/objects/reference_authors.py)."""
DYNAMIC_AUTHORS = f"{DYNAMIC_READS}-authors"
"""The same on a dynamic manifest. Whatever preserves or empties DYNAMIC_READS by its prefix treats it alike."""
OF_LINKS = "x-backend-reference-reads"
"""A response header with the limits of the symlinks that led to the object."""
LIMITED_WRITER = "x-objstore-limited-writer"
"""A request header of container sync. It states that the reference has limits in the cluster that sends it."""
LIMITS = "objstore.reference_limits"
"""The environ key of the limits of the manifests that led to this subrequest. It is usually absent."""
TRAIL = "objstore.reference_trail"
"""The environ key of a list to which filters append the Scope of each reference they follow. It is usually absent."""
EVERYTHING, _NOTHING = "*", "-"
BEYOND_LIMITS = "The user who stored a symlink or a manifest on the way was not allowed to read what it now leads to."


class Scope(NamedTuple):
    """An object, or all objects whose names start with `name`. The names are text."""

    account: str
    container: str
    name: str
    is_prefix: bool = False

    @classmethod
    def of_segment(cls, account: str, name: str) -> Scope:
        """name: /container/object, as in a manifest."""
        container, _, obj = name.removeprefix("/").partition("/")
        return cls(account, container, obj)

    @property
    def text(self) -> str:
        return quote("/".join(self[:3]), errors="surrogateescape") + ("*" if self.is_prefix else "")


def limit_of(scopes: Iterable[Scope]) -> str:
    return ",".join(scope.text for scope in scopes) or _NOTHING


def combined(*limits: str | None) -> str:
    """Returns limits that permit only what all of these permit."""
    return ";".join(dict.fromkeys(each for text in limits if text for each in text.split(";")))


def permits(limits: str, scope: Scope) -> bool:
    if not limits:
        return True
    text = scope.text
    return all(
        any(text.startswith(each[:-1]) if each.endswith("*") else text == each for each in limit.split(","))
        for limit in limits.split(";")
    )
