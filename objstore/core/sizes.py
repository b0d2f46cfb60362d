"""Sizes in bytes, as people type and read them. The module is pure."""

import re
from decimal import Decimal

SIZE_BYTES_MAX = 10**18 - 1
"""The largest size that a quota can store (core/quota.py)."""
_PREFIXES = "KMGTP"
_SIZE = re.compile(rf"([0-9]{{1,20}}(?:\.[0-9]{{1,20}})?|\.[0-9]{{1,20}})\s*(?:([{_PREFIXES}])(I?B?)|B|BYTES?)?")


def parse_size(text: str) -> int:
    """Returns the bytes in a size such as 500M, 1.5 TiB or 10GB. Raises ValueError.

    As in the GNU tools, G, Gi and GiB are powers of 1024, and GB is a power of 1000. Case does not matter.
    """
    found = _SIZE.fullmatch(text.strip().upper())
    if found is None or (found[2] is None and "." in found[1]):
        raise ValueError(f"{text[:40]!r} is not a size; expected bytes, or a number with a unit such as 10G or 1.5 TiB")
    number, prefix, suffix = found.groups()
    unit = (1000 if suffix == "B" else 1024) ** (_PREFIXES.index(prefix) + 1) if prefix else 1
    size_bytes = int(Decimal(number) * unit)
    if size_bytes > SIZE_BYTES_MAX:
        raise ValueError(f"{text.strip()!r} is too large; the limit is {SIZE_BYTES_MAX} bytes")
    return size_bytes


def describe_size(size_bytes: float) -> str:
    """Returns a size with a binary unit and at most one decimal, such as 512 B, 10 GiB or 1.5 TiB."""
    unit = "B"
    for prefix in _PREFIXES:
        if round(size_bytes, 1) < 1024:
            break
        size_bytes, unit = size_bytes / 1024, f"{prefix}iB"
    return f"{size_bytes:.1f}".removesuffix(".0") + f" {unit}"
