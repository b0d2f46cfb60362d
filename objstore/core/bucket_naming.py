"""The result of claiming a shared container's name for S3. The server reports it, and clients explain it to users."""

from enum import Enum

HEADER = "x-objstore-bucket-name"
"""The header that holds a Naming, in the response to a container PUT or POST whose ACL shares the container."""


class Naming(Enum):
    CLAIMED = "claimed"
    TAKEN = "taken"
    INVALID = "invalid"
    UNAVAILABLE = "unavailable"

    def problem(self, container: str) -> str:
        """Explains why S3 clients of other accounts cannot reach the container. Returns "" if they can."""
        return _PROBLEMS.get(self, "").format(name=container)


_PROBLEMS = {
    Naming.TAKEN: (
        "Another account has the S3 bucket name {name!r}, so other accounts cannot reach this bucket through S3. "
        "Copy the objects to a bucket with an unused name and share that one."
    ),
    Naming.INVALID: (
        "{name!r} is not a valid S3 bucket name, so other accounts cannot reach this bucket through S3. "
        "A bucket name has 3 to 63 lower-case letters, digits, hyphens and dots."
    ),
    Naming.UNAVAILABLE: (
        "The S3 bucket name {name!r} could not be claimed, because too few servers responded. "
        "Share the bucket again to make it reachable through S3."
    ),
}
