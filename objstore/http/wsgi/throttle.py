"""The interface through which authentication and authorization apply rate limits (middleware/limits/throttle/)."""

from typing import Protocol

from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.response import Response

THROTTLE = "objstore.throttle"
"""The Throttle, which a client's request shares with its subrequests. It is absent unless the cluster has limits."""
ASSUMED_BY = "objstore.assumed_by"
"""The counted_name() of the user whose access key obtained the role's session that signed this request."""


class Throttle(Protocol):
    """The limits of one client request. Each is charged once, however often it is checked. A check may wait.

    refusal: Why the request is refused, or "". After a refusal, all further checks fail.
    """

    refusal: str

    def admits_caller(self, environ: Environ) -> bool:
        """Applies the limits of the caller, whose credentials must have been verified."""

    def admits_to_bucket(self, environ: Environ) -> bool:
        """Applies the limit of the bucket in the path of a request, which must have been authorized."""

    def pace_item(self) -> None:
        """Waits for the turn of the next object of a bulk request. Each but the first counts as another request."""

    def response(self) -> Response:
        """Returns the refusal as a response of the Swift API."""
