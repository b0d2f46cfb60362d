"""Converts drives to and from the dicts that rings (JSON) and builders (pickle) store. See doc/formats/rings.md."""

import sys
from collections.abc import Mapping
from typing import Any

from objstore.ring.model import Device, InvalidRing

DEFAULT_REGION = 1  # The region of drives that were written before regions existed.


def device_of(fields: object, device_id: int) -> Device:
    """Parses the dict at position `device_id`. Raises InvalidRing, which names the invalid field.

    replication_ip and replication_port default to ip and port, region defaults to 1, and meta to "". Unknown fields are
    ignored.
    """
    if not isinstance(fields, Mapping):
        raise InvalidRing(f"device {device_id} is {_shown(fields)}: expected an object or null")
    ip = _text(fields, device_id, "ip")
    port = _integer(fields, device_id, "port")
    if _integer(fields, device_id, "id") != device_id:
        raise InvalidRing(f"device {device_id} has the id {fields['id']}: expected its position in the list")
    return Device(
        device_id,
        _integer(fields, device_id, "region", DEFAULT_REGION),
        _integer(fields, device_id, "zone"),
        ip,
        port,
        _text(fields, device_id, "replication_ip", ip),
        _integer(fields, device_id, "replication_port", port),
        _text(fields, device_id, "device"),
        _weight(fields, device_id),
        _text(fields, device_id, "meta", ""),
    )


def fields_of(device: Device) -> dict[str, Any]:
    """Returns the dict that rings store for a drive, with all fields. Its values are int, float or str."""
    return {
        "id": device.id,
        "region": device.region,
        "zone": device.zone,
        "ip": device.ip,
        "port": device.port,
        "replication_ip": device.replication_ip,
        "replication_port": device.replication_port,
        "device": device.device,
        "weight": device.weight,
        "meta": device.meta,
    }


def _integer(fields: Mapping[Any, Any], device_id: int, name: str, default: int | None = None) -> int:
    value = fields.get(name, default)
    # Old tools wrote null for unknown values.
    value = default if value is None else value
    if type(value) is not int or value < 0:
        raise InvalidRing(f"device {device_id} has {name} {_shown(value)}: expected a whole number")
    return value


def _text(fields: Mapping[Any, Any], device_id: int, name: str, default: str | None = None) -> str:
    value = fields.get(name, default)
    value = default if value is None else value
    if type(value) is not str:
        raise InvalidRing(f"device {device_id} has {name} {_shown(value)}: expected a string")
    return value


def _weight(fields: Mapping[Any, Any], device_id: int) -> float:
    value: Any = fields.get("weight")
    if type(value) not in (int, float) or not 0 <= value <= sys.float_info.max:  # This also rejects infinity and NaN.
        raise InvalidRing(f"device {device_id} has weight {_shown(value)}: expected a number, 0 or more")
    return float(value)


def _shown(value: object) -> str:
    return repr(value)[:60]
