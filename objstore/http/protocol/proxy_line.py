"""Version 1 of the PROXY protocol, in which a load balancer names the real client in a connection's first line.

The line is `PROXY TCP4 <source> <destination> <source port> <destination port>` or `PROXY UNKNOWN…`. It ends in CRLF
and has at most 107 bytes.

Source: https://www.haproxy.org/download/2.9/doc/proxy-protocol.txt, section 2.1.
"""

import re
import socket

from objstore.http.protocol.head import HeadError
from objstore.http.status import HTTPStatus

LINE_BYTES = 107
_LINE = re.compile(rb"PROXY (TCP4|TCP6) ([0-9a-fA-F:.]+) [0-9a-fA-F:.]+ ([0-9]{1,5}) [0-9]{1,5}\r\n")
_FAMILIES = {b"TCP4": socket.AF_INET, b"TCP6": socket.AF_INET6}


def client_address(line: bytes) -> tuple[str, str] | None:
    """Returns the client's address and port, or None if the load balancer does not know them. Raises HeadError
    (400)."""
    if line.startswith(b"PROXY UNKNOWN") and line.endswith(b"\r\n"):
        return None
    found = _LINE.fullmatch(line)
    if found is None:
        raise HeadError(HTTPStatus.BAD_REQUEST, "not a PROXY line, which this server requires from its load balancer")
    address, port = found[2].decode(), int(found[3])
    try:
        socket.inet_pton(_FAMILIES[found[1]], address)
    except OSError:
        raise HeadError(HTTPStatus.BAD_REQUEST, f"not an address in the PROXY line: {address!r}") from None
    if port > 65535:
        raise HeadError(HTTPStatus.BAD_REQUEST, f"not a port in the PROXY line: {port}")
    return address, str(port)
