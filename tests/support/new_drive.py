"""A drive that takes over the partitions of a StorageNodes node, as after `objstore drive replace`."""

from dataclasses import replace

from objstore.backend.consistency.sync_state import mark_stale
from objstore.ring.formats.ring_file import load, save
from objstore.ring.model import Ring
from objstore.ring.moves import moves_between
from objstore.runtime.disk.fs import Fs


def move_to_new_drive(nodes, ring_name="object") -> Ring:
    """Moves all partitions of node 0 to its new drive `new`, and returns the ring."""
    path, drive = nodes.directory / f"{ring_name}.ring.gz", nodes.device_root(0) / "new"
    drive.mkdir()
    mark_stale(Fs(), drive)
    old = load(path)
    added = replace(old.devices[0], id=len(old.devices), device="new")
    rows = [type(row)(row.typecode, (each or added.id for each in row)) for row in old.rows]
    new = Ring(old.header, rows, [*old.devices, added])
    save(new.with_moves(moves_between(old, new, {})), path)
    return load(path)
