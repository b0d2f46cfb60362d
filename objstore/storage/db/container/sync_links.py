"""A directory of links to the containers that are synced to another cluster, which saves opening every database.

    <device>/sync_containers/<partition>/<suffix>/<hash>/<hash>.db -> the container's database

A link exists while both X-Container-Sync-To and X-Container-Sync-Key are set, and for the shards of such a container,
which have SYNCED_SHARD. Links are derived from the metadata and can always be recreated. The container server updates a
link after every change of the container and after every exchange with a replica, so a link that is wrong after a crash
or on a full drive is repaired within one replication pass.
Links are relative, so they stay valid if the drive is mounted elsewhere. See doc/formats/names.md.

The directory moving_containers has the same kind of links to the containers that are being moved to another policy.
"""

import errno
import os
from collections.abc import Iterator

from objstore.core.bucket_move import MOVE_HEADER
from objstore.core.errors import DeviceUnavailable
from objstore.core.hashing import suffix_of
from objstore.runtime.disk.fs import Fs
from objstore.storage.db import metadata as meta
from objstore.storage.db.container.moved import move_in
from objstore.storage.db.database import Database
from objstore.storage.db.location import CONTAINERS, Location

SYNC_CONTAINERS = "sync_containers"
MOVING_CONTAINERS = "moving_containers"
SYNCED_SHARD = "X-Container-Sysmeta-Objstore-Synced"
"""Marks a shard of a synced container. Its value is the timestamp of the root's X-Container-Sync-To."""

_NAMES = frozenset({"x-container-sync-to", "x-container-sync-key"})
_HINT = "x-container-sync-"


def is_synced(metadata_text: str | None) -> bool:
    """Returns whether a container needs a link, given the text of its metadata column."""
    if not metadata_text or not (_HINT in metadata_text.lower() or SYNCED_SHARD in metadata_text):
        return False
    names = {name.lower() for name, _ in meta.live(meta.parse(metadata_text))}
    return _NAMES <= names or SYNCED_SHARD.lower() in names


def may_have_link(metadata_text: str) -> bool:
    """Returns whether a container has or has had metadata that needs a link. A removed item keeps its name."""
    return _HINT in metadata_text.lower() or SYNCED_SHARD in metadata_text or MOVE_HEADER in metadata_text


def link_path(location: Location, directory: str = SYNC_CONTAINERS) -> str:
    """Returns the path of the link to a container's database."""
    suffix = suffix_of(location.hash)
    folder = f"{location.device_path}/{directory}/{location.partition}/{suffix}/{location.hash}"
    return f"{folder}/{location.hash}.db"


def update_link(database: Database, metadata_text: str | None) -> None:
    """Creates, corrects or removes the link of a database with this metadata.

    A failure is only logged, because the change that required the link is already durable.
    """
    _update(database, SYNC_CONTAINERS, is_synced(metadata_text))


def update_move_link(database: Database, metadata_text: str | None) -> None:
    """Works like update_link() for the link of a container that is being moved."""
    move = move_in(metadata_text)
    _update(database, MOVING_CONTAINERS, move is not None and move.is_running)


def _update(database: Database, directory: str, is_wanted: bool) -> None:
    location = database.location
    assert location.datadir == CONTAINERS
    link = link_path(location, directory)
    try:
        target = database.read_in_thread(_target, location, link) if is_wanted else None
        if target != database.read_in_thread(_read, link):
            database.shared.threads.run(location.device_path, _change, database.shared.fs, link, target)
    except (OSError, DeviceUnavailable) as error:
        database.shared.logger.warning(
            "link=%r error=%s: the link could not be updated; the replicator will retry", link, error
        )


def linked(device_path: str, directory: str = SYNC_CONTAINERS) -> Iterator[Location]:
    """Yields the containers that have a link, including those without a database, whose link update_link() removes."""
    root = f"{device_path}/{directory}"
    for partition in _directories(root):
        for suffix in _directories(f"{root}/{partition}"):
            for hash_hex in _directories(f"{root}/{partition}/{suffix}"):
                location = Location(device_path, CONTAINERS, partition, hash_hex)
                if _read(link_path(location, directory)) is not None:
                    yield location


def _target(location: Location, link: str) -> str | None:
    """Returns the current database file relative to the link, or None if there is no database."""
    current = location.current()
    return None if current is None else os.path.relpath(current, os.path.dirname(link))


def _read(link: str) -> str | None:
    """Returns a link's target, or "" for a plain file, which a restore that follows links leaves in its place."""
    try:
        return os.readlink(link)
    except FileNotFoundError, NotADirectoryError:
        return None
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
        return ""


def _change(fs: Fs, link: str, target: str | None) -> None:
    """Creates the link, or removes it if `target` is None. Runs in a native thread."""
    folder = os.path.dirname(link)
    if target is None:
        fs.unlink(link)
        fs.remove_directory(folder)
        return
    fs.make_directories(folder)
    fs.replace_symlink(target, link)


def _directories(path: str) -> list[str]:
    try:
        with os.scandir(path) as entries:
            return sorted(entry.name for entry in entries if entry.is_dir(follow_symlinks=False))
    except FileNotFoundError, NotADirectoryError:
        return []
