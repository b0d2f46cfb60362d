"""What the filters and the proxy know about free space during one client request.

A deletion may have to store something first, such as a delete marker or an event. These writes may use the reserve.

A write that fails for lack of space is an ordinary failure (503) for the code that has sent it, because it may have
reached some replicas. The quorum notes the cause here, and the response to the request becomes 507, in both APIs.
"""

from contextvars import ContextVar

from objstore.core.http.headers import environ_key
from objstore.core.wire.request import USES_RESERVE
from objstore.http.wsgi.environ import Environ

USES_RESERVE_KEY = environ_key(USES_RESERVE)

lacks_space: ContextVar[bool] = ContextVar("lacks_space", default=False)
"""Whether full drives have denied a quorum to a write of the request that this green thread serves."""


def is_part_of_deletion(environ: Environ) -> bool:
    return environ.get("REQUEST_METHOD") == "DELETE" or USES_RESERVE_KEY in environ
