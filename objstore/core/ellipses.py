"""Ranges in the names of drives and hosts, as MinIO's command line writes them: /mnt/d{1...4}.

A shell's form with two dots means the same, because compose files and variables pass it on unexpanded.
"""

import itertools
import math
import re

NAMES_MAX = 10_000
_BRACES = re.compile(r"\{([^{}]*)\}")
_RANGE = re.compile(r"([0-9a-f]{1,9})\.\.\.?([0-9a-f]{1,9})")


def expanded(text: str) -> list[str]:
    """Returns the names that a text stands for, with its last range varying fastest.

    A range is hexadecimal if a bound has a letter. Its numbers keep their width if a bound has a leading zero.
    Raises ValueError for a malformed range, and for more than NAMES_MAX names.
    """
    parts = _BRACES.split(text)
    choices = [_numbers(part) if index % 2 else [part] for index, part in enumerate(parts)]
    if any(".." in part and {"{", "}"} & set(part) for part in parts[::2]):
        raise ValueError("expected a range such as {1...4}, with both braces")
    if math.prod(map(len, choices)) > NAMES_MAX:
        raise ValueError(f"expected at most {NAMES_MAX} names")
    return ["".join(each) for each in itertools.product(*choices)]


def _numbers(inside: str) -> list[str]:
    if ".." not in inside:
        return [f"{{{inside}}}"]
    found = _RANGE.fullmatch(inside)
    if found is None:
        raise ValueError("expected a range of numbers, such as {1...4}")
    is_decimal = all(bound.isdigit() for bound in found.groups())
    first, last = (int(bound, 10 if is_decimal else 16) for bound in found.groups())
    if not 0 <= last - first < NAMES_MAX:
        raise ValueError(f"expected an ascending range of at most {NAMES_MAX} numbers")
    is_padded = any(len(bound) > 1 and bound.startswith("0") for bound in found.groups())
    width = max(map(len, found.groups())) if is_padded else 1
    return [format(number, f"0{width}{'d' if is_decimal else 'x'}") for number in range(first, last + 1)]
