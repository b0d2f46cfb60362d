"""What the runner needs of the clusters under test. simulated.py and processes.py provide it."""

from collections.abc import Callable
from typing import NamedTuple, Protocol

ACCOUNT = "AUTH_admin"
DAY_S = 86_400
POLICIES = ("gold", "silver")
"""The second one has the storage class COLD."""
CHANGES = ("split", "grow", "lose_drive", "kill", "skew", "work")
"""The methods of a driver that clients must not notice. Each takes the site, and a number that selects its details."""


class Response(NamedTuple):
    status: int
    headers: dict[str, str]
    body: bytes


class Hold(NamedTuple):
    """Holds up a request in its body (point 0) or before its nth internal write, until `action` has returned.

    If the request does not reach that point, the action follows the response.
    """

    point: int
    action: Callable[[], None]


class Driver(Protocol):
    """Sites are 0 and 1. The second cluster starts when it is first used.

    keys: The access key and the secret key of the owner at both sites.
    """

    keys: tuple[str, str]

    def host(self, site: int) -> str: ...

    def request(
        self, site: int, method: str, target: str, headers: dict[str, str], body: bytes, hold: Hold | None = None
    ) -> Response: ...

    def now_s(self) -> float:
        """Returns the true time."""

    def wait(self, seconds: float) -> None: ...

    def clock_error_s(self) -> float:
        """Returns the most by which any clock has been wrong."""

    def pass_days(self, days: int | None) -> None:
        """Lets the days pass, and then runs the lifecycle daemon until it has nothing to do.

        Real days cannot pass. With None, the daemon runs with days so short that everything is due.
        """

    def link(self, state: str) -> None:
        """Lets replication and the pairing work (`up`), hurry (`hurried`), or neither (`cut`)."""

    def pair(self) -> None: ...

    def fail_over(self, site: int) -> None: ...

    def site_status(self, site: int) -> dict: ...

    def move(self, site: int, start: Callable[[], None]) -> None:
        """Calls start(), which asks for a bucket's move, and lets the move proceed."""

    def problems(self) -> list[str]:
        """Ends all faults once everything has been deleted, and returns the data and the errors that remain."""
