"""The mark by which a ring's devices name their group (cluster/rebalance/drive_groups.py). Pure."""

from collections.abc import Iterable

from objstore.ring.model import Device

_MARK = "objstore-group="


def group_of(devices: Iterable[Device | None]) -> str:
    """Returns the group of a ring's devices, or "" if they are the common drives."""
    marks = (device.meta for device in devices if device is not None and device.meta.startswith(_MARK))
    return next(marks, "").removeprefix(_MARK).partition(" ")[0]


def meta_of(group: str) -> str:
    return group and _MARK + group
