"""Checks that MinIO's drives have space for a second copy of their data."""

from __future__ import annotations

import argparse
import os
from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from objstore.cli.terminal import FAILED, CommandError
from objstore.cluster.policies.advice import REPLICAS
from objstore.core.policy import ErasureScheme
from objstore.core.sizes import describe_size
from objstore.runtime.disk.fs import Fs

_VERSION_BYTES = 4096
"""An allowance for each replica or fragment of a version: its metadata, its rows in listings and the import's state."""
_RESERVE = 0.02
"""The share of a file system that must stay free. It is twice the servers' default, since drives fill unevenly."""


def check_free_space(drives: Sequence[Path], versions: int, size_bytes: int, options: argparse.Namespace) -> None:
    """Raises CommandError unless each file system has space for its share of the data that it does not have yet.

    drives: The folders that receive the data. They need not exist.
    options: The arguments of `objstore up`, which determine the policy.
    """
    factor, copies = _redundancy(options, len(drives))
    share_bytes = (size_bytes * factor + versions * copies * _VERSION_BYTES) / len(drives)
    by_device: dict[int, list[Path]] = defaultdict(list)
    try:
        for drive in drives:
            by_device[_existing(drive).stat().st_dev].append(drive)
        for folders in by_device.values():
            free_bytes, total_bytes = Fs().free_space(str(_existing(folders[0])))
            needed = int(share_bytes * len(folders) + total_bytes * _RESERVE)
            if needed > free_bytes and (needed := needed - sum(map(_used_bytes, folders))) > free_bytes:
                raise CommandError(
                    f"{folders[0].parent}: the import needs {describe_size(needed)} on this file system, but only "
                    f"{describe_size(free_bytes)} are free; enlarge it, or start objstore on other drives and copy "
                    "the data with objstore import",
                    code=FAILED,
                )
    except OSError as error:
        raise CommandError(f"{error.filename}: the free space is unknown ({error.strerror})", code=FAILED) from None


def _redundancy(options: argparse.Namespace, drive_count: int) -> tuple[float, float]:
    """Returns the bytes that are stored for each byte of an object, and the number of its replicas or fragments."""
    scheme = options.policy[0].scheme if options.policy else None
    if isinstance(scheme, ErasureScheme):
        return scheme.fragment_count / scheme.data_fragments, scheme.fragment_count
    default = 1 if options.dev else min(REPLICAS, drive_count)
    replicas = scheme or (options.replicas if "replicas" in options.given else default)
    return replicas, replicas


def _existing(path: Path) -> Path:
    return next(each for each in (path, *path.parents) if os.path.exists(each))


def _used_bytes(folder: Path) -> int:
    """Returns the size of what an interrupted import has stored."""
    total = 0
    for parent, _, names in os.walk(folder):
        for name in names:
            with suppress(OSError):
                total += os.lstat(os.path.join(parent, name)).st_blocks * 512
    return total
