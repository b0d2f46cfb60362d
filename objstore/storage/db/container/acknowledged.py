"""The last report that all replicas of a container's account have acknowledged, stored without a commit.

The stat row has the reported_* columns for it. A commit to them costs as much as the merge that made the report
necessary, and makes every daemon read the database again. While the columns have their initial values, an attribute of
the file (storage/db/attributes.py) therefore takes their place. A program that ignores the attribute sees a container
that was never reported, and reports it once more.

The functions block. container/report_state.py has the rules for reports.
"""

from objstore.storage.db import attributes

Report = tuple[str, str, int, int]
"""The put timestamp, the delete timestamp, the number of objects and their bytes."""

NEVER: Report = ("0", "0", 0, 0)
_NAME = "reported"


def read(path: str, replica_id: str, policy_index: int) -> Report | None:
    """Returns the stored report, unless another replica made it or the container has changed its policy since."""
    match attributes.read(path, _NAME, f"{replica_id} {policy_index}"):
        case [str(put), str(delete), int(object_count), int(bytes_used)]:
            return put, delete, object_count, bytes_used
    return None


def fingerprint(path: str) -> bytes:
    """Returns a value that changes with the stored report, or b"" if there is none. It does not open the database."""
    return attributes.stored(path, _NAME)


def write(path: str, replica_id: str, policy_index: int, report: Report) -> bool:
    """Stores a report, and returns whether that succeeded."""
    return attributes.write(path, _NAME, f"{replica_id} {policy_index}", report)


def remove(path: str) -> None:
    """Raises OSError."""
    attributes.remove(path, _NAME)
