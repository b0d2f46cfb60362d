"""Async pendings: container updates that could not be sent immediately, stored for the object updater.

    async_pending[-N]/<suffix>/<hash>-<timestamp>    a pickle of the update, with only plain dicts and text

<hash> is the hash of the object's name. Of several files with the same hash, the newest timestamp takes precedence. The
file and its directory are synced before the PUT is acknowledged, so the update is as safe as one that was sent. See
doc/formats/objects.md.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass

from objstore.core import pickles
from objstore.core.hashing import suffix_of
from objstore.core.http.headers import title
from objstore.core.names import wsgi_of
from objstore.core.timestamp import Timestamp
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories


@dataclass(frozen=True, slots=True)
class DeferredUpdate:
    """One update for a container server.

    op: PUT or DELETE.
    headers: The headers to send, with lower-case names.
    db_state: The state of the root container when the update was created, or None if it is unknown.
    container_path: The account/container of the shard that should receive the update instead of its root.
    successes: The ring ids of the container replicas that already have the update. The updater maintains this.
    redirect_history: The shards that the update was sent to, for detecting a loop. The updater maintains this.
    """

    op: str
    account: str
    container: str
    obj: str
    headers: Mapping[str, str]
    db_state: str | None = None
    container_path: str | None = None
    successes: tuple[int, ...] = ()
    redirect_history: tuple[str, ...] = ()


def path_of(layout: DriveDirectories, policy_index: int, hash_hex: str, timestamp: Timestamp) -> str:
    """Returns the path of an async pending."""
    return f"{layout.pending(policy_index)}/{suffix_of(hash_hex)}/{hash_hex}-{timestamp.internal}"


def save_update(
    fs: Fs, layout: DriveDirectories, policy_index: int, hash_hex: str, timestamp: Timestamp, update: DeferredUpdate
) -> str:
    """Durably stores an update as an async pending, and returns its path."""
    path = path_of(layout, policy_index, hash_hex, timestamp)
    directory = os.path.dirname(path)
    changed = fs.create_directories(directory)
    with _written(fs, layout.temporary(policy_index), update) as temporary:
        try:
            fs.rename(temporary, path)
        except FileNotFoundError:
            # The updater has removed the empty directory since it was created above.
            changed += fs.create_directories(directory)
            fs.rename(temporary, path)
    fs.sync_directory(directory)
    for parent in changed:
        fs.sync_directory(parent)
    return path


def rewrite(fs: Fs, layout: DriveDirectories, policy_index: int, path: str, update: DeferredUpdate) -> None:
    """Replaces the async pending at `path`. A crash leaves either the old or the new file, complete."""
    with _written(fs, layout.temporary(policy_index), update) as temporary:
        fs.rename(temporary, path)


@contextmanager
def _written(fs: Fs, directory: str, update: DeferredUpdate) -> Iterator[str]:
    """Yields the path of a synced temporary file that holds an update. The file is removed if the block raises."""
    fs.create_directories(directory)
    fd, temporary = fs.open_temporary(directory)
    try:
        try:
            fs.write(fd, encode(update))
            fs.sync(fd)
        finally:
            os.close(fd)
        yield temporary
    except BaseException:
        fs.unlink(temporary)
        raise


def encode(update: DeferredUpdate) -> bytes:
    value: dict[str, object] = {
        "op": update.op,
        "account": update.account,
        "container": update.container,
        "obj": update.obj,
        "headers": {title(name): value for name, value in update.headers.items()},
        "db_state": update.db_state,
    }
    if update.container_path is not None:
        value["container_path"] = update.container_path
    if update.successes:
        value["successes"] = list(update.successes)
    if update.redirect_history:
        value["redirect_history"] = list(update.redirect_history)
    return pickles.dumps(value)


def decode(content: bytes) -> DeferredUpdate:
    """Decodes a file written by any release. Raises UnsafePickle, or ValueError if a field is missing or invalid."""
    value = pickles.loads(content, encoding="utf-8")
    try:
        headers = {_wire(str(name)).lower(): _wire(str(text)) for name, text in value["headers"].items()}
        update = DeferredUpdate(
            str(value["op"]),
            str(value["account"]),
            str(value["container"]),
            str(value["obj"]),
            headers,
            _text_or_none(value.get("db_state")),
            _text_or_none(value.get("container_path")),
            tuple(map(int, value.get("successes") or ())),
            tuple(map(str, value.get("redirect_history") or ())),
        )
    except (KeyError, AttributeError, TypeError) as error:
        raise ValueError(f"not a deferred update: {error!r}") from None
    _check(update)
    return update


def _wire(text: str) -> str:
    """Returns a WSGI string. Very old releases stored UTF-8 bytes, which the unpickler returns as text."""
    if text.isascii():
        return text
    try:
        text.encode("latin-1")
    except UnicodeEncodeError:
        return wsgi_of(text)
    return text


def _text_or_none(value: object) -> str | None:
    if value is not None and not isinstance(value, str):
        raise TypeError(f"{value!r} is not a string")
    return value


def _check(update: DeferredUpdate) -> None:
    """Raises ValueError for a malformed update, which could otherwise become a request to the wrong database."""
    if update.op not in ("PUT", "DELETE"):
        raise ValueError(f"op {update.op!r}: expected PUT or DELETE")
    names = (update.account, update.container, update.obj)
    if not all(names) or "/" in update.account + update.container:
        raise ValueError(f"{names!r} are not the names of an object")
    path = update.container_path
    if path is not None and (path.count("/") != 1 or not all(path.split("/"))):
        raise ValueError(f"container_path {path!r}: expected account/container")
    head = "".join(update.headers) + "".join(update.headers.values())
    if "\r" in head or "\n" in head or "\0" in head:
        raise ValueError("a header contains a line break or NUL")
