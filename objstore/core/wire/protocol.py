"""The number of the protocol between the nodes of a cluster, which two peers must share. This module does no I/O.

    X-Backend-Objstore-Protocol: 1

A caller states it once on each connection to a storage server, and in each request to an agent. A storage server
states it in its response to the handshake and to `OPTIONS /`, and an agent in each response. Releases up to 0.6 state
none. doc/changing.md says when to raise it, and doc/formats/servers.md lists where it is compared.
"""

PROTOCOL = "1"
PROTOCOL_HEADER = "x-backend-objstore-protocol"
OWN_PROTOCOL = (PROTOCOL_HEADER, PROTOCOL)
UPGRADE_STEP = "stop the nodes that have the earlier release, and start them with the later one"

_DIGITS_MAX = 9


def refusal_of_caller(stated: str | None) -> str:
    """Returns why a caller with this value of the header cannot be served, or "" if it can."""
    return "" if stated == PROTOCOL else _difference(stated, PROTOCOL)


def refusal_of_server(stated: str | None) -> str:
    """Returns why a server with this value of the header cannot be used, or "" if it can."""
    return "" if stated == PROTOCOL else _difference(PROTOCOL, stated)


def _difference(of_caller: str | None, of_server: str | None) -> str:
    """Both sides show this text, and release 0.6 cuts it off after 200 characters."""
    return f"the server has {_shown(of_server)}, but the caller has {_shown(of_caller)}; {UPGRADE_STEP}"


def _shown(stated: str | None) -> str:
    if stated is None:
        return "no protocol number (release 0.6 or earlier)"
    is_number = stated.isascii() and stated.isdigit() and len(stated) <= _DIGITS_MAX
    return f"protocol {stated}" if is_number else "an invalid protocol number"
