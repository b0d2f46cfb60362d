"""Every kind of file of a cluster directory and its drives, with the structures that a seed chooses among.

A new kind of file needs a row here, or test_damage.py fails.
"""

import re
from collections.abc import Iterator
from enum import Enum, auto
from pathlib import Path
from typing import NamedTuple

from tests.damage import structures
from tests.damage.structures import Parser


class Scope(Enum):
    """What depends on a file."""

    OBJECTS = auto()
    """The objects whose bytes are damaged."""
    DATABASE = auto()
    """The account or the bucket."""
    DRIVE = auto()
    """Everything on its drive."""
    TWO_COPIES = auto()
    """The same, but the file has everything twice, so only damage to all of it matters."""
    CLUSTER = auto()
    """Everything, since the directory has it only once. The cluster may refuse to start."""
    NOTHING = auto()
    """No request, so its damage is tolerated on every layout."""


class FileKind(NamedTuple):
    """pattern: The regular expression of the path in the directory.
    weight: Its share of the seeds. With 0, it is known but never damaged, and `pattern` has a comment that says why.
    """

    name: str
    pattern: str
    scope: Scope
    weight: int
    parser: Parser = structures.of_plain_file


_DRIVE = r"nodes/[^/]+/[^/]+/"
_OBJECTS = _DRIVE + r"objects(-\d+)?/"
_LOG = _OBJECTS + "packed/"
_HASH = r"\d+/[0-9a-f]{3}/[0-9a-f]{32}/"
_FILES = _OBJECTS + _HASH
_DATABASE = _HASH + r"[0-9a-f]{32}(_[\d.]+)?\.db"
_EITHER = _DRIVE + "(accounts|containers)/"

KINDS = (
    # Objects
    FileKind("volume", _LOG + r"[0-9a-f]{8}-[0-9a-f]{16}\.v1", Scope.OBJECTS, 50, structures.of_volume),
    FileKind("format mark", _LOG + r"[0-9a-f]{8}-[0-9a-f]{16}\.v2", Scope.DRIVE, 1),
    FileKind("log index", _LOG + r"index-[0-9a-f]+\.db", Scope.DRIVE, 10, structures.of_database),
    FileKind("log index journal", _LOG + r"index-[0-9a-f]+\.db-(wal|shm)", Scope.DRIVE, 3),
    FileKind("log head", _LOG + "head", Scope.DRIVE, 3),
    FileKind("log witness", _DRIVE + r"votes/objects(-\d+)?\.head", Scope.DRIVE, 1),
    FileKind("log manifest", _LOG + "manifest", Scope.DRIVE, 3),
    FileKind("log reserve", _LOG + "reserve", Scope.NOTHING, 1),
    FileKind("object file", _FILES + r"[^./][^/]*\.data", Scope.OBJECTS, 10, structures.of_object_file),
    FileKind("metadata file", _FILES + r"[^/]+\.(meta|ts|durable)", Scope.OBJECTS, 4, structures.of_object_file),
    FileKind("side file", _FILES + r"\.[^/]+", Scope.OBJECTS, 2),
    FileKind("suffix hashes", _OBJECTS + r"\d+/hashes\.(pkl|invalid)", Scope.NOTHING, 2),
    FileKind("async pending", _DRIVE + r"async_pending(-\d+)?/.+", Scope.DRIVE, 2),
    FileKind("intent marker", _DRIVE + r"untold/[^/]+", Scope.NOTHING, 1),
    FileKind("temporary file", _DRIVE + r"tmp(-\d+)?/.+", Scope.NOTHING, 1),
    # Databases
    FileKind("container database", _DRIVE + "containers/" + _DATABASE, Scope.DATABASE, 60, structures.of_database),
    FileKind("account database", _DRIVE + "accounts/" + _DATABASE, Scope.DATABASE, 20, structures.of_database),
    FileKind("row journal", _DRIVE + r"row_journal/\w+\.v1", Scope.TWO_COPIES, 15, structures.of_row_journal),
    FileKind("journal witness", _DRIVE + r"(row_journal/\w+\.used|settings/\w+/journal)", Scope.NOTHING, 1),
    FileKind("copy of settings", _DRIVE + r"settings/(accounts|containers)/[0-9a-f]{32}", Scope.NOTHING, 6),
    # Drives
    FileKind("sync state", _DRIVE + r"votes/(accounts|containers|objects(-\d+)?|new)", Scope.DRIVE, 4),
    FileKind("ballast", _DRIVE + r"\.objstore-ballast-\d", Scope.NOTHING, 0),  # It has no contents.
    FileKind("drive label", _DRIVE + r"identity/[^/]+", Scope.DRIVE, 3),
    FileKind("layout state", _DRIVE + r"layout/[^/]+", Scope.DRIVE, 3),
    FileKind("sealed configuration", _DRIVE + "configuration/sealed", Scope.NOTHING, 2),
    FileKind("audit position", _DRIVE + r"[^/]+/auditor_status_\w+\.json", Scope.NOTHING, 2),
    FileKind("lock", _DRIVE + r"(.+/)?\.lock(-\w+)?|etc/\.[\w.-]*lock", Scope.NOTHING, 1),
    FileKind("quarantined file", _DRIVE + "quarantined/.+", Scope.NOTHING, 0),  # Only damage creates it.
    FileKind("damage marker", _DRIVE + "damaged/.+", Scope.NOTHING, 0),  # The same holds for this.
    # The directory
    FileKind("ring", r"etc/[^/]+\.ring\.gz", Scope.CLUSTER, 3),
    FileKind("ring builder", r"etc/[^/]+\.builder", Scope.CLUSTER, 1),
    FileKind("cluster settings", r"etc/swift\.conf", Scope.CLUSTER, 4, structures.of_settings),
    FileKind("proxy settings", r"etc/(proxy-server|console)\.conf", Scope.CLUSTER, 3, structures.of_settings),
    FileKind("server settings", r"etc/[^/]+/\w+-server\.conf", Scope.CLUSTER, 2, structures.of_settings),
    FileKind("root secrets", r"etc/keymaster\.conf", Scope.CLUSTER, 2, structures.of_settings),
    FileKind("key", r"etc/(cluster|recovery)\.key", Scope.CLUSTER, 1),
    FileKind("generation", r"(etc/)?\.generation|etc/\.generation\.files", Scope.NOTHING, 2),
    FileKind("damaged configuration", r"etc\.damaged-\d+/.+", Scope.NOTHING, 0),  # Only damage creates it.
    FileKind("sync record", r"cache/[^/]+/votes-[^/]+", Scope.DRIVE, 2),
    FileKind("daemon cache", r"cache/[^/]+/([^/]+\.(recon(\.new)?|agreements)|rows-[^/]+)", Scope.NOTHING, 3),
    # Only the supervisor's processes use these, and test_real_directory.py damages them.
    FileKind("known users", r"etc/users\.json", Scope.NOTHING, 0),
    FileKind("confirmed time", r"(cache|etc)/confirmed-time(\.lock)?", Scope.NOTHING, 0),
    FileKind("statistics", r"cache/(usage\.(db(-\w+)?|damaged)|requests\.day|records/.+)", Scope.NOTHING, 0),
    FileKind("counter", r"cache/counters/[^/]+", Scope.NOTHING, 0),
    FileKind("wake stamp", r"cache/[^/]+/(activity|awake-[^/]+)", Scope.NOTHING, 0),
    FileKind("rsync settings", r"etc/rsyncd(\.conf|\.secrets|-access\.conf|-check\.sh)", Scope.NOTHING, 0),
    FileKind("log file", r"log/[^/]+", Scope.NOTHING, 0),
    FileKind("supervisor's file", r"run/(control\.sock|supervisor\.lock)", Scope.NOTHING, 0),
)  # fmt: skip
_ANY = re.compile("|".join(f"(?P<kind{number}>{kind.pattern})" for number, kind in enumerate(KINDS)))


def kind_of(path: str) -> FileKind | None:
    """path: Relative to the cluster's directory."""
    found = _ANY.fullmatch(path)
    return found and KINDS[int(found.lastgroup.removeprefix("kind"))]


def files_of(root: Path) -> Iterator[str]:
    """Yields the relative path of everything but directories, in order."""
    for path in sorted(root.rglob("*")):
        if not path.is_dir():
            yield str(path.relative_to(root))


def unknown_files(root: Path) -> list[str]:
    return [path for path in files_of(root) if kind_of(path) is None]


def node_of(path: str) -> str:
    """Returns the node that a file of a drive or of a cache belongs to, or "" for a file of the whole directory."""
    top, _, rest = path.partition("/")
    return rest.partition("/")[0] if top in ("nodes", "cache") and "/" in rest else ""
