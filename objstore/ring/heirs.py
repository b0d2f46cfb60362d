"""The mark of the drives that may have received the replicas of a lost drive. Pure.

A partition that arrives without a move is otherwise an added replica, which has acknowledged nothing yet
(replication/losses/inheritance.py).
"""

from collections.abc import Iterable
from dataclasses import replace

from objstore.ring.model import Device

HEIR = "objstore-heir"


def is_heir(device: Device) -> bool:
    return HEIR in device.meta.split()


def as_heir(device: Device) -> Device:
    return device if is_heir(device) else replace(device, meta=f"{device.meta} {HEIR}".lstrip())


def as_heirs(devices: Iterable[Device | None]) -> list[Device | None]:
    """Marks all drives of a ring, because any of them may receive the replicas of one that is removed."""
    return [device and as_heir(device) for device in devices]
