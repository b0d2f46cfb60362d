"""An administrator's request to the console's API, as its handler receives it in a native thread."""

from dataclasses import dataclass

from objstore.admin.reports.moves import MoveRateEstimator
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.strict_json import Fields


class ConsoleRefused(Exception):
    """The request is refused with this status. The message gives the reason."""

    def __init__(self, status: int, text: str) -> None:
        super().__init__(text)
        self.status = status


@dataclass(frozen=True, slots=True)
class AdminRequest:
    """An authenticated administrative request.

    author: The name of the administrator.
    pace: The rate at which this server has seen partitions move.
    name: The last segment of the path, if the route has a variable one.
    access_key: The ID of the access key with which the administrator has logged in, or "".
    """

    directory: ClusterDirectory
    author: str
    pace: MoveRateEstimator
    name: str = ""
    body: bytes = b""
    access_key: str = ""

    def fields(self) -> Fields:
        """Parses the body. Raises BadFields."""
        return Fields.parse(self.body, "body")
