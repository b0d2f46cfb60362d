"""The doctor's checks of each drive: writing, extended attributes, fsync and free space.

The timestamps of stored objects also show whether the clock was ahead at some time.
"""

import errno
import os
import shlex
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

import xattr

from objstore.cli.doctor.checks import DoctorFinding
from objstore.cluster.health.rules import FULL
from objstore.cluster.local.identity import drive_paths, drive_problem, inspecting_guards
from objstore.cluster.local.servers import PROXY_NODE, ServerFile
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk.devices import is_exhausted, is_mounted, lacks_inodes
from objstore.runtime.disk.errors import NO_SPACE
from objstore.runtime.disk.fs import Fs
from objstore.storage.inspection import sample_timestamps

DEADLINE_S = 15.0
"""The deadline for all drives together. A healthy drive needs milliseconds."""
SYNC_MAX_S = 3.0
FREE_MIN = 0.10
AHEAD_MAX_S = 60.0
FILES_SAMPLED = 2000
"""The number of files per drive that are checked for timestamps in the future."""
_CHECK_HARDWARE = "check dmesg and the cable; if the drive has failed, mount a new one in its place"
_MAKE_SPACE = "add drives, or delete data that is not needed"


def check_drives(servers: Sequence[ServerFile], deadline_s: float = DEADLINE_S) -> Iterator[DoctorFinding]:
    """Checks every drive of every storage server. Other folders next to the drives are ignored."""
    by_path: dict[Path, list[ServerFile]] = {}
    by_root: dict[Path, list[ServerFile]] = {}
    for server in servers:
        if server.node != PROXY_NODE:
            by_root.setdefault(server.devices.resolve(), []).append(server)
    for root, sharing in sorted(by_root.items()):
        try:
            os.listdir(root)
        except OSError as error:
            yield DoctorFinding(
                "disks",
                f"{root}: {error.strerror}",
                "mount the drives, or name their paths: objstore up DIR --drives PATH ...",
            )
            continue
        drives = [(root / path.name, server) for server in sharing for path in drive_paths(server)]
        if not drives:
            yield DoctorFinding("disks", f"{root}: no drive is mounted there", f"mount one at {root}/NAME")
        for path, server in drives:
            by_path.setdefault(path, []).append(server)
    checks = {path: partial(_check_if_own, path, users) for path, users in sorted(by_path.items())}
    results = call_with_timeout(checks, deadline_s)
    for path in checks:
        if path in results:
            yield from results[path]
        else:
            yield DoctorFinding("disks", f"{path}: does not respond within {deadline_s:g} s", _CHECK_HARDWARE)


def _check_if_own(path: Path, servers: Sequence[ServerFile]) -> list[DoctorFinding]:
    """Checks one drive. A drive that belongs elsewhere is reported, and nothing is written to it."""
    cause, _, next_step = drive_problem(inspecting_guards(servers), path.name).rpartition("; ")
    if cause:
        return [DoctorFinding("disks", cause, next_step)]
    mount_check = any(server.settings.mount_check for server in servers)
    if not mount_check and _is_missing(path):
        drive = shlex.join([servers[0].node, path.name])
        fix = f"mount the drive again; for a new drive at its place, run: objstore drive replace --cluster DIR {drive}"
        return [DoctorFinding("disks", f"{os.path.realpath(path)} does not exist", fix)]
    return list(check_drive(path, mount_check))


def _is_missing(path: Path) -> bool:
    try:
        os.stat(path)
    except OSError as error:
        return error.errno == errno.ENOENT
    return False


def check_drive(
    path: Path, mount_check: bool, fs: Fs | None = None, now: Callable[[], float] = time.time
) -> Iterator[DoctorFinding]:
    """Checks the drive whose directory is `path`."""
    fs = fs or Fs()
    if mount_check and not is_mounted(path):
        yield DoctorFinding(
            "disks", f"{path}: nothing is mounted there", "mount the drive again, or a new one in its place"
        )
        return
    try:
        free, size = fs.free_space(str(path))
        if lacks_inodes(os.statvfs(path)):
            yield DoctorFinding("space", f"{path} is full: it has no free inodes", _MAKE_SPACE)
        elif size and free / size < FREE_MIN:
            state = " is full" if 1 - free / size >= FULL else ""
            yield DoctorFinding("space", f"{path}{state}: {free / size:.1%} is free", _MAKE_SPACE)
        try:
            yield from _write_test(path, fs)
        except OSError as error:
            if error.errno not in NO_SPACE:
                raise
            if not is_exhausted(path):
                yield DoctorFinding("space", f"{path} is full: {error.strerror}", _MAKE_SPACE)
        ahead_s, name = _newest_ahead(path, now())
    except OSError as error:
        yield DoctorFinding(
            "disks", f"{path}: cannot be used ({error.strerror})", "check dmesg and the directory's owner and mode"
        )
        return
    if ahead_s > AHEAD_MAX_S:
        yield DoctorFinding(
            "timestamps",
            f"{path}: {name} is {ahead_s:.0f} s in the future",
            "check the clock; if it is right, this object was written while it was ahead, and its lifecycle is late",
        )


def _write_test(path: Path, fs: Fs) -> Iterator[DoctorFinding]:
    fd, name = fs.open_temporary(str(path), prefix=".doctor.")
    try:
        try:
            xattr.setxattr(fd, "user.objstore.check", b"1")
        except OSError as error:
            if error.errno not in (errno.EOPNOTSUPP, errno.ENOSYS, errno.EPERM, errno.EINVAL):
                raise
            yield DoctorFinding(
                "xattrs",
                f"{path}: the file system does not support extended attributes",
                "use ext4, xfs, or tmpfs on Linux 6.6 or later",
            )
        fs.write(fd, b"doctor")
        begin = time.monotonic()
        fs.sync(fd)
        fs.sync_directory(str(path))
        took_s = time.monotonic() - begin
        if took_s > SYNC_MAX_S:
            yield DoctorFinding(
                "fsync", f"{path}: fsync took {took_s:.1f} s", "the drive is slow, so check dmesg and iostat -x"
            )
    finally:
        os.close(fd)
        fs.unlink(name)


def _newest_ahead(path: Path, now_s: float) -> tuple[float, str]:
    """Returns how many seconds the newest sampled file is ahead of now_s, and that file's name."""
    newest, newest_name = 0.0, ""
    for name, written in sample_timestamps(path, FILES_SAMPLED):
        if written.seconds - now_s > newest:
            newest, newest_name = written.seconds - now_s, name
    return newest, newest_name
