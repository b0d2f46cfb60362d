"""The JSON parts of both ring file formats. Reads are bounded, and output is canonical (sorted keys, ASCII)."""

import json
import sys
from typing import Any

from objstore.core.part_power import HASH_BITS
from objstore.ring.model import InvalidRing, RingHeader

# A drive takes about 200 bytes of JSON, so this is enough for 300,000 drives.
MAX_JSON_BYTES = 64 << 20
WANTED_POWER = "objstore_wanted_part_power"
"""A key of ring and builder files, which Swift's tools ignore."""


def parsed(data: bytes, what: str) -> Any:
    """Parses JSON text. The result is typed Any because it comes unchecked from the file. Raises InvalidRing."""
    try:
        return json.loads(data)
    except (ValueError, RecursionError) as error:
        raise InvalidRing(f"the {what} is not JSON: {error}") from None


def parsed_object(data: bytes, what: str) -> dict[str, Any]:
    """Parses JSON text that has to be an object. Raises InvalidRing."""
    value = parsed(data, what)
    if not isinstance(value, dict):
        raise InvalidRing(f"the {what} is not a JSON object")
    return value


def check_size(size: int, what: str) -> None:
    if size > MAX_JSON_BYTES:
        raise InvalidRing(f"announces {size} bytes of {what}: the limit is {MAX_JSON_BYTES}")


def written(value: object) -> bytes:
    return json.dumps(value, sort_keys=True).encode("ascii")


def header_of(fields: dict[str, Any]) -> RingHeader:
    """Reads the fields of header_fields(). Raises InvalidRing."""
    return RingHeader(
        _bounded(fields, "part_shift", HASH_BITS),
        None if fields.get("version") is None else _bounded(fields, "version"),
        None if fields.get("next_part_power") is None else _bounded(fields, "next_part_power", HASH_BITS),
        None if fields.get(WANTED_POWER) is None else _bounded(fields, WANTED_POWER, HASH_BITS),
    )


def header_fields(header: RingHeader) -> dict[str, int]:
    """Converts a header to its JSON fields, and omits unknown values."""
    names = "part_shift", "version", "next_part_power", WANTED_POWER
    return {name: value for name, value in zip(names, header, strict=True) if value is not None}


def replica_count(fields: dict[str, Any]) -> float:
    """Reads replica_count. Raises InvalidRing."""
    value: Any = fields.get("replica_count")
    if type(value) not in (int, float) or not 0 < value <= sys.float_info.max:  # This also rejects infinity and NaN.
        raise InvalidRing(f"replica_count is {value!r}: expected a number above 0")
    return float(value)


def _bounded(fields: dict[str, Any], name: str, most: int = (1 << 63) - 1) -> int:
    value = fields.get(name)
    if type(value) is not int or not 0 <= value <= most:
        raise InvalidRing(f"{name} is {value!r}: expected 0 to {most}")
    return value
