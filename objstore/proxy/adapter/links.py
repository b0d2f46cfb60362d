"""The stored form of a symlink. See doc/formats/objects.md."""

from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import unquote

from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath, text_of
from objstore.core.row_etag import STORAGE_CLASS, joined, split
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.wsgi.environ import Environ

TARGET = "x-symlink-target"
TARGET_ACCOUNT = "x-symlink-target-account"
TARGET_ETAG = "x-symlink-target-etag"
TARGET_BYTES = "x-symlink-target-bytes"
SYSMETA = "x-object-sysmeta-"
SHOWN_HEADERS = {SYSMETA + name[2:]: name for name in (TARGET, TARGET_ACCOUNT, TARGET_ETAG, TARGET_BYTES)}
SYS_TARGET, SYS_ACCOUNT, SYS_ETAG, SYS_BYTES = SHOWN_HEADERS
LINK_HEADERS = {shown: stored for stored, shown in SHOWN_HEADERS.items()}
"""Maps each client header that describes a target to the system metadata that stores it."""
EMPTY_ETAG = "d41d8cd98f00b204e9800998ecf8427e"
_INHERITED_PARAMETERS = ("s3_etag", "slo_etag", STORAGE_CLASS)
RowEtags = tuple[tuple[str, str], ...]
"""(name, value) of each ETag that the listing row of a large object has in addition to its MD5."""


@dataclass(frozen=True, slots=True)
class SymlinkTarget:
    """The target of a symlink. The names are text, and `etag` is '' for a dynamic link."""

    account: str
    container: str
    obj: str
    etag: str

    @classmethod
    def of(cls, headers: dict[str, str], own: ClientPath) -> SymlinkTarget | None:
        """Returns the target in a stored object's headers, or None if the object is not a symlink."""
        target = headers.get(SYS_TARGET)
        if not target:
            return None
        container, _, obj = text_of(unquote(target, encoding="latin-1")).partition("/")
        account = headers.get(SYS_ACCOUNT)
        return cls(
            text_of(unquote(account, encoding="latin-1")) if account else own.account or "",
            container,
            obj,
            headers.get(SYS_ETAG, ""),
        )

    def path(self, version: str) -> str:
        return f"/{version}/{self.account}/{self.container}/{self.obj}"


def row_etags_of(headers: Mapping[str, str]) -> RowEtags:
    """Returns what a link's row repeats of the object with these headers: large-object ETags and the storage class."""
    parameters = split(headers.get(ROW_ETAG, ""))[1]
    return tuple([(name, parameters[name]) for name in _INHERITED_PARAMETERS if name in parameters])


def store_link(environ: Environ, stored: dict[str, str], etags: RowEtags) -> None:
    """Makes a PUT store a symlink.

    stored: The link's system metadata, under names such as SYS_TARGET.
    etags: The listing ETags of a static link's target, for the link's own row.
    """
    for name, value in stored.items():
        environ[environ_key(name)] = value
    row = [(name[len(SYSMETA) :].replace("-", "_"), stored[name]) for name in SHOWN_HEADERS if name in stored]
    row += etags
    environ[environ_key(ROW_ETAG)] = joined(EMPTY_ETAG, row)
