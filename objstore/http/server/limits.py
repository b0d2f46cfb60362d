"""Limits on the time and memory that clients may cost the HTTP server."""

from dataclasses import dataclass, field

from objstore.http.protocol.framing import FramingLimits
from objstore.http.protocol.head import HeadLimits


@dataclass(frozen=True, slots=True)
class ServerLimits:
    """The limits of one server. Times are in seconds.

    head_timeout_s: From the first byte of a head, or from the start of the connection, to its last byte.
    keepalive_timeout_s: The longest idle time between requests.
    client_timeout_s: The longest wait to receive or send a byte of a body.
    body_bytes_per_s: The minimum rate of a request body (http/server/minimum_rate.py), or 0 for none.
    discard_bytes: The most bytes of an unread request body that are discarded to keep the connection.
    linger_s: After its last response, the server keeps reading until the client sends nothing for this long, so that
    the response is not lost to a reset.
    linger_most_s: The limit for the whole of that lingering close.
    """

    head: HeadLimits = field(default_factory=HeadLimits)
    framing: FramingLimits = field(default_factory=FramingLimits)
    head_timeout_s: float = 30.0
    keepalive_timeout_s: float = 60.0
    client_timeout_s: float = 60.0
    body_bytes_per_s: float = 0.0
    discard_bytes: int = 65536
    linger_s: float = 2.0
    linger_most_s: float = 30.0
    max_connections: int = 16384
