"""The losses that this node's checks have found, and for which no drive has a damage marker.

    DIR/cache/check/losses.json        {"account/bucket": the number of keys and listings that cannot be read}

An object that refers to a missing one is an example. `objstore check` writes the file, and `objstore status` reads it.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.runtime.disk.fs import Fs


def read_losses(directory: ClusterDirectory) -> dict[str, int]:
    """Returns {} if the file is missing or damaged."""
    with suppress(OSError, ValueError, TypeError, AttributeError, OverflowError):
        return {bucket: int(count) for bucket, count in json.loads(_path(directory).read_bytes()).items()}
    return {}


def write_losses(directory: ClusterDirectory, losses: Mapping[str, int]) -> None:
    """Raises OSError."""
    if losses:
        Fs().replace_file(str(_path(directory)), json.dumps(losses).encode(), 0o600)
    else:
        _path(directory).unlink(missing_ok=True)


def _path(directory: ClusterDirectory) -> Path:
    return directory.root / "cache" / "check" / "losses.json"
