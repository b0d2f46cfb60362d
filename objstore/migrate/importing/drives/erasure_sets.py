"""Arranges MinIO's drives into erasure sets, as their files .minio.sys/format.json describe them."""

import json
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

from objstore.client.copying.errors import NotCopyable
from objstore.runtime.disk.minio_drives import FORMAT_BYTES_MAX, FORMAT_FILE, MOVED_VERSION, moved_refusal

ErasureSet = Sequence[Path | None]
"""The drive at each position of a set, or None if it is missing."""
_FILE_SYSTEM_MODE = (
    "has the format of MinIO's former file system mode, which cannot be read; import from a running MinIO, or upload "
    "the files of each bucket with objstore cp"
)


class _DriveFormat(NamedTuple):
    """sets: The ids of the drives in each set of the drive's pool."""

    deployment: str
    id: str
    sets: tuple[tuple[str, ...], ...]


class MinioDeployment(NamedTuple):
    id: str
    sets: Sequence[ErasureSet]
    pool_count: int


def deployment_on(paths: Sequence[Path], notice: Callable[[str], None], *, may_be_moved: bool) -> MinioDeployment:
    """The paths may be in any order. Raises NotCopyable.

    notice: Receives a message about each missing drive.
    may_be_moved: The caller never takes a key that a move has removed for a deleted one.
    """
    formats: dict[Path, _DriveFormat] = {}
    problems = []
    for path in paths:
        try:
            formats[path] = _format_of(path, may_be_moved=may_be_moved)
        except OSError as error:
            problems.append(f"{error.filename or path}: {error.strerror}")
        except ValueError, TypeError, LookupError:
            problems.append(f"{path / FORMAT_FILE}: the file is damaged")
    if not formats:
        raise NotCopyable(f"no drive of MinIO was found ({problems[0]})")
    for problem in problems:
        notice(f"a drive is not read: {problem}")
    drives: dict[str, Path] = {}
    first = next(iter(formats))
    for path, found in formats.items():
        if found.deployment != formats[first].deployment:
            raise NotCopyable(f"{first} and {path} belong to different installations of MinIO")
        if drives.setdefault(found.id, path) != path:
            raise NotCopyable(f"{drives[found.id]} and {path} are the same drive of MinIO")
    pools = dict.fromkeys(found.sets for found in formats.values())
    sets: list[ErasureSet] = [[drives.get(each) for each in ids] for pool in pools for ids in pool]
    for number, members in enumerate(sets, 1):
        present = sum(each is not None for each in members)
        state = f"erasure set {number} has only {present} of its {len(members)} drives"
        if present < half_of(members):
            raise NotCopyable(f"{state}, and needs at least {half_of(members)}; name all drives, as in /mnt/d{{1...4}}")
        if present < len(members):
            notice(f"{state}, so parity takes the place of the others")
    return MinioDeployment(formats[first].deployment, sets, len(pools))


def half_of(drives: Sequence[object]) -> int:
    """Returns how many drives of a set include at least one with each write that MinIO has acknowledged."""
    return len(drives) - len(drives) // 2


def _format_of(path: Path, *, may_be_moved: bool) -> _DriveFormat:
    with open(path / FORMAT_FILE, "rb") as file:
        content = json.loads(file.read(FORMAT_BYTES_MAX))
    if content["version"] == MOVED_VERSION:
        if not may_be_moved:
            raise NotCopyable(moved_refusal(path))
        content["version"] = "1"
    if content["format"] == "fs":
        raise NotCopyable(f"{path} {_FILE_SYSTEM_MODE}")
    if content["format"] not in ("xl", "xl-single") or (content["version"], content["xl"]["version"]) != ("1", "3"):
        raise NotCopyable(f"{path} has a format that this release does not know; import from a running MinIO")
    sets = tuple(tuple(map(str, ids)) for ids in content["xl"]["sets"])
    if not any(content["xl"]["this"] in ids for ids in sets):
        raise ValueError
    return _DriveFormat(content["id"], content["xl"]["this"], sets)
