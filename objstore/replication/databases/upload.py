"""Reception of a database file in pieces (core/wire/replication/replicate_database.py) into the drive's tmp/, as an
alternative to rsync.

As after rsync, complete_rsync or rsync_then_merge then verifies, syncs and installs the file. The upload itself
therefore promises no durability. See doc/decisions/0010.
"""

import errno
import os
from contextlib import suppress
from functools import partial

from objstore.core.errors import BadRequest, BodyTooLarge, InsufficientStorage
from objstore.core.wire.replication.replicate_database import FilePiece
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.runtime.concurrency.stalls import unless_stalled
from objstore.runtime.disk.devices import Devices, Reserve
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.storage.db.database import Databases
from objstore.storage.db.replication.inbound import own_path

PIECE_BYTES_MAX = 64 * 1024 * 1024


def receive(databases: Databases, device_path: str, reserve: Reserve, piece: FilePiece, request: Request) -> Response:
    """Stores one piece. Raises BadRequest, BodyTooLarge, DeviceUnavailable or InsufficientStorage."""
    data = request.body.read(PIECE_BYTES_MAX + 1)
    if len(data) > PIECE_BYTES_MAX:
        raise BodyTooLarge(PIECE_BYTES_MAX)
    threads = databases.threads
    write = partial(threads.run, device_path, _write, databases.fs, f"{device_path}/tmp", *piece, data)
    with disk_errors(os.path.basename(device_path)):
        threads.read_short(device_path, Devices.check_reserve, device_path, len(data), reserve)
        unless_stalled(write, partial(threads.check, device_path))
    return plain(HTTPStatus.ACCEPTED)


def _write(fs: Fs, directory: str, name: str, offset: int, data: bytes) -> None:
    """Appends a piece, in a native thread.

    The file has a private name while it is open. Another request could otherwise install it meanwhile, and this one
    would write to a live database and release SQLite's locks on it.
    """
    fs.make_directories(directory)
    private = own_path(path := f"{directory}/{name}")
    with suppress(FileNotFoundError):
        fs.rename(path, private)
    try:
        _append(fs, private, name, offset, data)
    finally:
        with suppress(FileNotFoundError):
            fs.rename(private, path)


def _append(fs: Fs, path: str, name: str, offset: int, data: bytes) -> None:
    """Symbolic links are not followed."""
    directory, flags = os.path.dirname(path), os.O_WRONLY | os.O_NOFOLLOW | os.O_CLOEXEC
    try:
        fd = os.open(path, flags | os.O_CREAT, 0o600) if offset == 0 else os.open(path, flags)
    except OSError as error:
        raise BadRequest(f"{name!r}: {error.strerror}") from None
    try:
        if offset == 0:
            fs.truncate(fd, 0)
        if os.fstat(fd).st_size != offset:
            raise BadRequest(f"{name!r} does not end at {offset}")
        os.lseek(fd, offset, os.SEEK_SET)
        fs.write(fd, data)
        if offset:
            fs.sync_data(fd)  # One sync of a whole large file would delay the syncs of clients.
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            raise InsufficientStorage(os.path.basename(os.path.dirname(directory)), str(error.strerror)) from None
        raise
    finally:
        os.close(fd)
