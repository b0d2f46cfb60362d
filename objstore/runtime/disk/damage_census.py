"""A bounded list of the hashes that have damage markers on a drive (damage_markers.py), for reports on its health."""

from collections.abc import Iterator
from itertools import islice
from pathlib import Path

from objstore.runtime.disk.damage_markers import DamageMarkers, marked_datadirs
from objstore.runtime.disk.fs import Fs

MARKED_COUNTED = 1000
"""The maximum number of hashes that are listed for each data directory of a drive."""


def marked_hashes(drive: Path | str) -> list[tuple[str, str]]:
    """Returns pairs of a data directory and a hash. A healthy drive costs one failed lookup. Raises OSError."""
    return [
        (datadir, hash_hex)
        for datadir in marked_datadirs(str(drive))
        for hash_hex in islice(_hashes(DamageMarkers(Fs(), str(drive), datadir)), MARKED_COUNTED)
    ]


def kind_of_datadir(datadir: str) -> str:
    """Returns account, container or object."""
    return datadir.partition("-")[0].removesuffix("s")


def _hashes(markers: DamageMarkers) -> Iterator[str]:
    """A crash can leave an empty directory, which is no marker."""
    return filter(markers.of, markers.hashes_after(""))
