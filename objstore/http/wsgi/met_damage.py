"""The damage that one client request has met. It becomes the message of the request's 503, in both APIs.

The code between a failed read and the response treats that read like any other that no quorum has served.
"""

from contextvars import ContextVar

from objstore.core.errors import Damaged

met_damage: ContextVar[Damaged | None] = ContextVar("met_damage", default=None)
"""The cause of the latest read that damage has failed, in the request that this green thread serves."""
