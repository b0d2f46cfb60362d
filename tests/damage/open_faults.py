"""The violations that objstore still has. A cure removes its rows, and the campaign fails on any other violation."""

from __future__ import annotations

import re
from typing import NamedTuple

from tests.damage.violations import Broken, Outcome


class OpenFault(NamedTuple):
    """structure: A regular expression for the beginning of `kind of file: structure`.
    is_tolerated: Whether it concerns damage that must be invisible, or damage beyond that.
    """

    cause: str
    is_tolerated: bool
    structure: str
    broken: tuple[Broken, ...]


OPEN_FAULTS: tuple[OpenFault, ...] = ()


def is_open(outcome: Outcome, broken: Broken) -> bool:
    return any(
        each.is_tolerated == outcome.is_tolerated
        and broken in each.broken
        and re.match(each.structure, outcome.structure)
        for each in OPEN_FAULTS
    )
