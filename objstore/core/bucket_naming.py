"""Whether other accounts reach a shared container by its name through S3. The server reports it; clients explain it."""

from __future__ import annotations

from enum import Enum

HEADER = "x-objstore-bucket-name"
"""In the response to a container PUT or POST whose ACL shares the container: the value of a Naming."""


class Naming(Enum):
    CLAIMED = "claimed"
    TAKEN = "taken"
    INVALID = "invalid"
    UNAVAILABLE = "unavailable"

    def problem(self, container: str) -> str:
        """Why S3 clients of other accounts cannot reach the container; "" if they can."""
        return _PROBLEMS.get(self, "").format(name=container)


_PROBLEMS = {
    Naming.TAKEN: (
        "Another account has the S3 bucket name {name!r}, so other accounts cannot reach this container through S3. "
        "Copy the objects to a container with an unused name and share that one."
    ),
    Naming.INVALID: (
        "{name!r} is not a valid S3 bucket name, so other accounts cannot reach this container through S3. "
        "A bucket name has 3 to 63 lower-case letters, digits, hyphens and dots."
    ),
    Naming.UNAVAILABLE: (
        "The S3 bucket name {name!r} could not be claimed, because too few servers responded. "
        "Share the container again to make it reachable through S3."
    ),
}
