"""Request paths, which are parsed once into the names that all later code uses.

Names are text. On the wire, a path is UTF-8 and percent-encoded once. WSGI passes it on decoded, with its bytes as the
code points 0 to 255. client_path() and backend_path() convert that to text, and reject invalid UTF-8. Names that begin
with NUL are reserved for the system, and are sent as %00 within a cluster.
"""

import re
from typing import NamedTuple
from urllib.parse import quote

from objstore.core.errors import BadRequest, InvalidName

RESERVED = "\0"
VERSIONS_PREFIX = f"{RESERVED}versions{RESERVED}"
"""Precedes the name of a container in the name of the hidden container of its versions."""
SYSTEM_ACCOUNT = "."
"""The prefix of the system's own accounts, whose rows may name any object of any account."""
SHARDS_PREFIX = ".shards_"
"""The shards of an account's containers are stored in the account with this prefix and that account's name."""
_SAFE = "/~"
_needs_no_quotes = re.compile(r"[A-Za-z0-9_.~/\0-]*").fullmatch
"""Matches a path in which at most NUL needs quoting, as in the names of versions."""
_is_of_entry = re.compile(r"[^\0]+\0(?:[0-9]{10}\.[0-9]{5})?").fullmatch
_control = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]").search


class ClientPath(NamedTuple):
    """A client's path, /version[/account[/container[/object]]]. An absent part is None, never empty."""

    version: str
    account: str | None = None
    container: str | None = None
    obj: str | None = None


class BackendPath(NamedTuple):
    """A path between servers, /device/partition[/account[/container[/object]]].

    The partition is text, because it names a directory.
    """

    device: str
    partition: str
    account: str | None = None
    container: str | None = None
    obj: str | None = None

    @property
    def name(self) -> str:
        """The path /account[/container[/object]], which is the value of the metadata key `name`."""
        if self.obj is not None:
            return f"/{self.account}/{self.container}/{self.obj}"
        return "".join([f"/{part}" for part in (self.account, self.container) if part is not None])

    @property
    def of_object(self) -> tuple[str, str, str]:
        """The (account, container, object) of a path that has all three."""
        assert self.account is not None and self.container is not None and self.obj is not None
        return self.account, self.container, self.obj


def text_of(wsgi_text: str) -> str:
    """Decodes a WSGI string, whose code points are bytes. Raises InvalidName if the bytes are not UTF-8."""
    if wsgi_text.isascii():
        return wsgi_text
    try:
        return wsgi_text.encode("latin-1").decode("utf-8")
    except UnicodeError:
        raise InvalidName("Invalid UTF8 or contains NULL") from None


def has_control_characters(text: str) -> bool:
    """Returns whether an external name has characters that could break a line, or lone surrogates.

    Spaces of all scripts are allowed. str.isprintable() would reject U+00A0 and U+3000, which occur in people's names.
    """
    return _control(text) is not None


def wsgi_of(text: str) -> str:
    """Encodes text as a WSGI string. This is the inverse of text_of()."""
    return text if text.isascii() else text.encode("utf-8", "surrogateescape").decode("latin-1")


def quoted(path: str) -> str:
    """Percent-encodes a path for a request line, and keeps its slashes."""
    if _needs_no_quotes(path):
        return path.replace(RESERVED, "%00")
    return quote(path.encode("utf-8", "surrogateescape"), safe=_SAFE)


def client_path(wsgi_path: str) -> ClientPath | None:
    """Parses a client's path. Returns None if it has no version, or has an empty inner part.

    A trailing slash after an account or a container is dropped. An object's name keeps all of its slashes. Raises
    InvalidName if the path is not UTF-8.
    """
    parts = text_of(wsgi_path).split("/", 4)
    if parts[0] or len(parts) < 2 or not parts[1]:
        return None
    names = parts[1:]
    while len(names) > 1 and not names[-1]:
        names.pop()
    if not all(names):
        return None
    return ClientPath(*names)


def backend_path(wsgi_path: str, least: int, most: int) -> BackendPath:
    """Parses a backend path with `least` to `most` parts, of which the drive is the first. Raises BadRequest."""
    parts = text_of(wsgi_path).split("/", 5)
    names = parts[1:]
    if len(names) > least and not names[-1]:
        names.pop()
    if parts[0] or not least <= len(names) <= most or not all(names):
        raise BadRequest(f"Invalid path: {quoted(wsgi_path)}")
    for segment in names[:2]:
        if segment in (".", ".."):
            raise BadRequest(f"Invalid device or partition: {segment}")
    if RESERVED in wsgi_path:
        _check_reserved(names[2:])
    return BackendPath(*names)


def is_reserved(name: str) -> bool:
    return name.startswith(RESERVED)


def _check_reserved(names: list[str]) -> None:
    """Checks that a container and its object are both reserved or neither. Otherwise only an entry contains NUL."""
    if names and names[0].startswith(SYSTEM_ACCOUNT):
        return
    if len(names) == 3 and _is_of_entry(names[2]) and RESERVED not in names[0] + names[1]:
        return
    for name in names:
        if RESERVED in name and not is_reserved(name):
            raise BadRequest("Invalid reserved-namespace name")
    if len(names) == 3:
        container, obj = names[1], names[2]
        if is_reserved(container) != is_reserved(obj):
            kinds = ("reserved", "user") if is_reserved(obj) else ("user", "reserved")
            raise BadRequest("Invalid {}-namespace object in {}-namespace container".format(*kinds))
