"""The ways in which a run can break the promise about damage."""

from dataclasses import dataclass, field
from enum import StrEnum
from typing import NamedTuple


class Broken(StrEnum):
    # No response may be one of these, however great the damage.
    WRONG_DATA = "wrong data"
    OLD_DATA = "old data"
    FALSE_404 = "false 404"
    FALSE_REFUSAL = "false refusal"
    """A 4xx status other than 404 for a request that must succeed."""
    WRONG_LISTING = "wrong listing"
    WRONG_SETTING = "wrong setting"
    WEAKER_PROTECTION = "weaker protection"
    UNEXPLAINED_FAILURE = "unexplained failure"
    """A 500, or a command that ends with a traceback."""
    NEEDLESS_FAILURE = "needless failure"
    """A request fails although it does not depend on the damaged bytes."""
    # Tolerated damage must be invisible.
    FAILURE = "failure though tolerated"
    NOT_REPAIRED = "not repaired"
    # Damage must not grow, and must be reported.
    DELETED = "intact data deleted"
    SPREAD = "damage spread"
    CHECK_OK = "check says OK"
    STATUS_OK = "status says OK"
    NOT_RECOVERED = "not recovered"
    """After a repair and the acceptance of the losses, the store is not healthy or not consistent."""
    CRASH = "campaign crashed"
    """The run itself has raised an exception, or does not end."""


class Violation(NamedTuple):
    broken: Broken
    text: str


@dataclass
class Outcome:
    """structure: The kind of file and the structure in it, or "" in a control run.
    is_tolerated: The damage must be invisible.
    """

    description: str = "no damage"
    structure: str = ""
    harm: str = ""
    is_tolerated: bool = True
    violations: list[Violation] = field(default_factory=list)
    trace: list[str] = field(default_factory=list)
    cpu_s: float = 0.0
