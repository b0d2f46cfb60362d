"""Finds the parts of a multipart object, so that its copy gets the same ETag.

The ETag depends on the parts' contents and not on their numbers. Parts are therefore read as byte ranges, which also
works where the numbers have gaps or the last part is empty.
"""

import re
from collections.abc import Callable, Mapping
from itertools import accumulate, islice, pairwise
from typing import NamedTuple

from objstore.client.errors import ClientError
from objstore.client.s3 import response_document

PARTS_MAX = 10_000
_PART_BYTES_MIN = 5 << 20
_OWN_PART_BYTES = 64 << 20
_CONTENT_RANGE = re.compile(r"bytes ([0-9]{1,18})-([0-9]{1,18})/[0-9]+").fullmatch
_ROOT = re.compile(rb"<([gG]etObjectAttributes(?:Response|Output))").search


class PartLayout(NamedTuple):
    """is_exact: The source has stated these parts. Otherwise another ETag does not mean that the body is damaged."""

    parts: list[range]
    is_exact: bool


def stated_layout(attributes: bytes, count: int, size_bytes: int) -> PartLayout | None:
    """Returns the layout in a response of GetObjectAttributes, or None if it does not have all parts."""
    root = _ROOT(attributes[:200])
    try:
        parts = response_document(attributes, root[1].decode() if root else "").iterfind("ObjectParts/Part")
        ends = list(accumulate(int(part.findtext("Size") or "") for part in parts))
    except ClientError, ValueError:
        return None
    return layout_of([0, *ends], count, size_bytes, is_exact=True)


def probed_layout(head: Callable[[int], Mapping[str, str] | None], count: int, size_bytes: int) -> PartLayout | None:
    """Returns the layout that reads by part number show, or None if they do not show enough.

    head: Returns the headers for a part number, or None if the source refuses that number.
    """
    known: dict[int, int] = {}
    for number in range(1, count + 1):
        found = _CONTENT_RANGE((head(number) or {}).get("content-range", ""))
        if found is not None:
            known[int(found[1])] = int(found[2]) + 1
        elif not known:
            return None
    bounds = sorted({0, size_bytes, *known, *known.values()})
    is_exact = len(bounds) == len(known) + 1
    # The parts that cannot be read by their numbers are assumed to be as large as the first, as most clients make them.
    step = max(known.get(0, 0), _PART_BYTES_MIN)
    guesses = (each for start, end in pairwise(bounds) if start not in known for each in range(start + step, end, step))
    bounds = sorted([*bounds, *islice(guesses, max(count + 1 - len(bounds), 0))])
    if len(bounds) == count:
        bounds.append(size_bytes)  # No number leads to an empty part, which can only be the last.
    return layout_of(bounds, count, size_bytes, is_exact=is_exact)


def own_layout(size_bytes: int) -> PartLayout:
    step = max(_OWN_PART_BYTES, -(-size_bytes // PARTS_MAX))
    return PartLayout([range(start, min(start + step, size_bytes)) for start in range(0, size_bytes or 1, step)], False)


def layout_of(bounds: list[int], count: int, size_bytes: int, *, is_exact: bool) -> PartLayout | None:
    """Returns the layout with these offsets, or None unless they describe `count` parts that S3 accepts."""
    parts = [range(*each) for each in pairwise(bounds)]
    is_valid = len(parts) == count and bounds[-1] == size_bytes and bounds == sorted(bounds)
    return (
        PartLayout(parts, is_exact) if is_valid and all(len(each) >= _PART_BYTES_MIN for each in parts[:-1]) else None
    )
