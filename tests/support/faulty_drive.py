"""A drive that hangs, is slow or fails on demand: a FUSE file system that forwards its calls to a directory.

    with FaultyDrive(mount_point, backing_directory) as drive:
        drive.fail("hang", READS)
        drive.heal()

The module implements the kernel's protocol (linux/fuse.h) in threads of the test process, so it needs root and
/dev/fuse but no library. The kernel caches neither its names nor its attributes. Every system call on the drive
therefore arrives here with the id of the calling thread, and `main_thread_calls` shows which event loops have touched
the drive.

A hang spares the calls that SQLite may be making under its process-wide mutex when the hang begins. They would stop the
process's databases on all drives, which is a documented limit with a test of its own (doc/operations/bad-drives.md).
"""

import ctypes
import errno
import os
import queue
import struct
import threading
from collections.abc import Collection
from contextlib import suppress
from itertools import count
from pathlib import Path

from tests.support.mounts import CannotMount

OPERATIONS = {
    1: "lookup", 3: "getattr", 4: "setattr", 5: "readlink", 6: "symlink", 9: "mkdir", 10: "unlink", 11: "rmdir",
    12: "rename", 13: "link", 14: "open", 15: "read", 16: "write", 17: "statfs", 18: "release", 20: "fsync",
    21: "setxattr", 22: "getxattr", 23: "listxattr", 24: "removexattr", 25: "flush", 26: "init", 27: "opendir",
    28: "readdir", 29: "releasedir", 30: "fsyncdir", 35: "create",
}  # fmt: skip
READS = frozenset({"read", "readdir", "getxattr"})
WRITES = frozenset({"write", "fsync", "fsyncdir", "create", "mkdir", "rename", "link", "unlink", "setattr", "setxattr"})
SYNCS = frozenset({"fsync", "fsyncdir"})
_SYNCHRONOUS = frozenset(OPERATIONS.values()) - {"init", "release", "releasedir"}
EVERYTHING = _SYNCHRONOUS - {"flush"}
"""FUSE sends a flush whenever a duplicate descriptor is closed, as when a process starts rsync. A real drive sees
none."""
SLOW_S = 1.0
"""The delay of each slow call."""

_WITHOUT_REPLY = frozenset({2, 36, 42})
"""FORGET, INTERRUPT and BATCH_FORGET. An interrupted caller keeps waiting, as it does for a real drive."""
_HEADER = struct.Struct("<IIQQIIII")
_WRITE_BYTES = 1 << 17
_KEEP_CACHE = 2
_BIG_WRITES, _PARALLEL_DIROPS = 1 << 5, 1 << 18
_libc = ctypes.CDLL(None, use_errno=True)


class FaultyDrive:
    """The mounted file system.

    main_thread_calls: The pid, operation and path of each call by the main thread of a process.
    held: The calls that are hanging.
    """

    def __init__(self, point: Path, backing: Path) -> None:
        self.point = point
        self.backing = backing
        self.main_thread_calls: list[tuple[int, str, str]] = []
        self.held: list[str] = []
        self._fault = ""
        self._affected: Collection[str] = ()
        self._healed = threading.Event()
        self._in_sqlite: set[int] = set()
        self._only = ""
        self._is_main: dict[int, bool] = {}
        self._files = _Files(backing)
        self._fd = -1

    def __enter__(self) -> FaultyDrive:
        for directory in (self.point, self.backing):
            directory.mkdir(parents=True, exist_ok=True)
        try:
            self._fd = os.open("/dev/fuse", os.O_RDWR | os.O_CLOEXEC)
        except OSError as error:
            raise CannotMount(f"FUSE needs root and /dev/fuse: {error}") from None
        options = f"fd={self._fd},rootmode=40000,user_id=0,group_id=0".encode()
        if _libc.mount(b"faulty", bytes(self.point), b"fuse", 0, options) != 0:
            os.close(self._fd)
            raise CannotMount(f"FUSE cannot be mounted here: {os.strerror(ctypes.get_errno())}")
        self._server = threading.Thread(target=self._serve, daemon=True)
        self._server.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.heal()
        _libc.umount2(bytes(self.point), 1 | 2)  # MNT_FORCE ends the connection; MNT_DETACH.
        self._server.join(30)
        os.close(self._fd)
        self._files.close()

    def fail(self, fault: str, operations: Collection[str] = EVERYTHING, *, only: str = "") -> None:
        """fault: "hang", "slow" or "eio". only: A suffix of the affected files, none of whose calls is then spared."""
        self._healed, self._only = threading.Event(), only
        self._fault, self._affected = fault, operations

    def heal(self) -> None:
        """Ends the fault and completes the hanging calls."""
        self._affected = ()
        self._healed.set()

    def _serve(self) -> None:
        delayed: queue.SimpleQueue[threading.Thread] = queue.SimpleQueue()
        while True:
            try:
                request = os.read(self._fd, _WRITE_BYTES + 4096)
            except FileNotFoundError:
                continue  # The caller was killed before its request was read.
            except OSError:
                break
            _, code, unique, node, _, _, thread_id, _ = _HEADER.unpack_from(request)
            if code in _WITHOUT_REPLY:
                continue
            name = OPERATIONS.get(code, "")
            if name in _SYNCHRONOUS and self._is_main_thread(thread_id):
                self.main_thread_calls.append((thread_id, name, self._files.name_of(node)))
            call = (name, unique, node, request[_HEADER.size :])
            if self._is_spared(thread_id, name, self._files.target_of(name, node, call[3])):
                self._carry_out(*call)
            elif self._fault == "eio":
                self._reply(unique, errno.EIO)
            else:
                wait_s = SLOW_S if self._fault == "slow" else None
                thread = threading.Thread(target=self._delay, args=(self._healed, wait_s, *call), daemon=True)
                thread.start()
                delayed.put(thread)
        while not delayed.empty():
            delayed.get().join(30)

    def _is_spared(self, thread_id: int, name: str, path: str) -> bool:
        affected, is_stat = self._affected, name in ("lookup", "getattr")
        # The packed engine touches the directory of an index just before it calls SQLite.
        if ".db" in path or (name == "setattr" and (self.backing / path[1:]).is_dir()):
            if not affected:
                self._in_sqlite.add(thread_id)
        elif not is_stat:
            self._in_sqlite.discard(thread_id)
        if name not in affected or not path.endswith(self._only):
            return True
        # The kernel writes a mapping back without a thread's id.
        may_hold_mutex = (not thread_id or thread_id in self._in_sqlite) and (is_stat or "-shm" in path)
        return may_hold_mutex and self._fault == "hang" and not self._only

    def _delay(self, healed: threading.Event, wait_s: float | None, name: str, *call: object) -> None:
        self.held.append(name)
        healed.wait(wait_s)
        self._carry_out(name, *call)
        self.held.remove(name)

    def _carry_out(self, name: str, unique: int, node: int, body: bytes) -> None:
        try:
            if not name:
                raise OSError(errno.ENOSYS, name)
            with self._files.lock:
                data = getattr(self._files, name)(node, body) or b""
        except OSError as error:
            self._reply(unique, error.errno)
        else:
            self._reply(unique, 0, data)

    def _reply(self, unique: int, code: int, data: bytes = b"") -> None:
        with suppress(OSError):  # The connection has ended.
            os.write(self._fd, struct.pack("<IiQ", 16 + len(data), -code, unique) + data)

    def _is_main_thread(self, thread_id: int) -> bool:
        if thread_id not in self._is_main:
            try:
                self._is_main[thread_id] = f"\nTgid:\t{thread_id}\n" in Path(f"/proc/{thread_id}/status").read_text()
            except OSError:
                return False
        return self._is_main[thread_id]


class _Files:
    """The operations, on the backing directory. A node's id is the number of a descriptor that stays open (O_PATH)."""

    def __init__(self, backing: Path) -> None:
        self.lock = threading.Lock()
        self._backing = backing
        self._root = -1
        self._nodes: dict[int, int] = {}
        self._opened: set[int] = set()
        self._listings: dict[int, list[tuple[bytes, int]]] = {}
        self._numbers = count(1)

    def close(self) -> None:
        for fd in (self._root, *self._nodes.values(), *self._opened):
            os.close(fd)

    def name_of(self, node: int) -> str:
        return os.readlink(self._path(node)).removeprefix(str(self._backing))

    def target_of(self, operation: str, node: int, body: bytes) -> str:
        """Returns the path of the file that a call concerns."""
        if operation not in _SYNCHRONOUS:
            return ""
        start = {"lookup": 0, "unlink": 0, "create": 16}.get(operation)
        return self.name_of(node) + ("" if start is None else "/" + os.fsdecode(body[start:].partition(b"\0")[0]))

    def _path(self, node: int, name: bytes | None = None) -> str:
        path = f"/proc/self/fd/{self._root if node == 1 else node}"
        return path if name is None else f"{path}/{os.fsdecode(name.partition(bytes(1))[0])}"

    def _entry(self, path: str) -> bytes:
        status = os.lstat(path)
        if status.st_ino not in self._nodes:
            self._nodes[status.st_ino] = os.open(path, os.O_PATH | os.O_NOFOLLOW)
        return struct.pack("<4Q2I", self._nodes[status.st_ino], 0, 0, 0, 0, 0) + _attributes(status)

    def _handle(self, path: str, flags: int, mode: int = 0) -> bytes:
        # The kernel sends offsets for appends too, and its buffers are not aligned.
        fd = os.open(path, flags & ~(os.O_APPEND | os.O_DIRECT | os.O_NOFOLLOW), mode)
        self._opened.add(fd)
        return struct.pack("<QII", fd, _KEEP_CACHE, 0)

    def init(self, node, body):
        self._root = os.open(self._backing, os.O_PATH)
        flags = _BIG_WRITES | _PARALLEL_DIROPS
        return struct.pack("<4I2H2I", 7, 26, _WRITE_BYTES, flags, 1000, 1000, _WRITE_BYTES, 1).ljust(64, b"\0")

    def lookup(self, node, body):
        return self._entry(self._path(node, body))

    def getattr(self, node, body):
        return bytes(16) + _attributes(os.fstat(self._root if node == 1 else node))

    def setattr(self, node, body):
        valid, _, _, size, _, atime, mtime, _, atime_ns, mtime_ns, _, mode = struct.unpack_from("<2I6Q4I", body)
        path = self._path(node)
        if valid & 1:
            os.chmod(path, mode & 0o7777)
        if valid & 8:
            os.truncate(path, size)
        if valid & 32:
            os.utime(path, ns=(atime * 10**9 + atime_ns, mtime * 10**9 + mtime_ns))
        return self.getattr(node, body)

    def readlink(self, node, body):
        return os.readlink(b"", dir_fd=node)

    def symlink(self, node, body):
        os.symlink(body.split(b"\0")[1], self._path(node, body))
        return self.lookup(node, body)

    def mkdir(self, node, body):
        os.mkdir(self._path(node, body[8:]))
        return self.lookup(node, body[8:])

    def unlink(self, node, body):
        os.unlink(self._path(node, body))

    def rmdir(self, node, body):
        os.rmdir(self._path(node, body))

    def rename(self, node, body):
        old, new, _ = body[8:].split(b"\0")
        os.rename(self._path(node, old), self._path(_number(body), new))

    def link(self, node, body):
        os.link(os.readlink(self._path(_number(body))), self._path(node, body[8:]))
        return self.lookup(node, body[8:])

    def open(self, node, body):
        return self._handle(self._path(node), struct.unpack_from("<I", body)[0])

    def create(self, node, body):
        flags, mode = struct.unpack_from("<II", body)
        handle = self._handle(self._path(node, body[16:]), flags | os.O_CREAT, mode & 0o7777)
        return self.lookup(node, body[16:]) + handle

    def read(self, node, body):
        fd, offset, size = struct.unpack_from("<QQI", body)
        return os.pread(fd, size, offset)

    def write(self, node, body):
        fd, offset = struct.unpack_from("<QQ", body)
        return struct.pack("<II", os.pwrite(fd, body[40:], offset), 0)

    def statfs(self, node, body):
        found = os.statvfs(self._backing)
        counts = found.f_blocks, found.f_bfree, found.f_bavail, found.f_files, found.f_ffree
        return struct.pack("<5Q3I", *counts, found.f_bsize, 255, found.f_frsize).ljust(80, b"\0")

    def release(self, node, body):
        self._opened.remove(_number(body))
        os.close(_number(body))

    def fsync(self, node, body):
        """Does nothing, because this file system does not test durability."""

    fsyncdir = flush = fsync

    def setxattr(self, node, body):
        name, _, value = body[8:].partition(b"\0")
        os.setxattr(self._path(node), name, value)

    def getxattr(self, node, body):
        return _sized(body, os.getxattr(self._path(node), body[8:-1]))

    def listxattr(self, node, body):
        return _sized(body, b"".join(os.fsencode(name) + b"\0" for name in os.listxattr(self._path(node))))

    def removexattr(self, node, body):
        os.removexattr(self._path(node), body[:-1])

    def opendir(self, node, body):
        number = next(self._numbers)
        self._listings[number] = [(os.fsencode(name), 1) for name in os.listdir(self._path(node))]
        return struct.pack("<QII", number, 0, 0)

    def readdir(self, node, body):
        number, offset, size = struct.unpack_from("<QQI", body)
        data = b""
        for position, (name, inode) in enumerate(self._listings[number][offset:], offset + 1):
            entry = struct.pack("<QQII", inode, position, len(name), 0) + name + bytes(-len(name) % 8)
            if len(data) + len(entry) > size:
                break
            data += entry
        return data

    def releasedir(self, node, body):
        del self._listings[_number(body)]


def _number(body: bytes) -> int:
    return struct.unpack_from("<Q", body)[0]


def _sized(body: bytes, value: bytes) -> bytes:
    """Encodes a reply with a value. A request for 0 bytes is a request for the value's size."""
    size = struct.unpack_from("<I", body)[0]
    if not size:
        return struct.pack("<II", len(value), 0)
    if len(value) > size:
        raise OSError(errno.ERANGE, "too long")
    return value


def _attributes(status: os.stat_result) -> bytes:
    times = [divmod(each, 10**9) for each in (status.st_atime_ns, status.st_mtime_ns, status.st_ctime_ns)]
    return struct.pack(
        "<6Q10I", status.st_ino, status.st_size, status.st_blocks, *(each[0] for each in times),
        *(each[1] for each in times), status.st_mode, status.st_nlink, status.st_uid, status.st_gid, 0, 4096, 0,
    )  # fmt: skip
