"""The client behind a gateway: X-Forwarded-For, X-Forwarded-Proto and Forwarded (RFC 7239).

The HTTP server calls TrustedGateways.resolve() once for each request. From then on REMOTE_ADDR and wsgi.url_scheme
describe the client, for policies, logs, login throttling and temporary URLs, and subrequests inherit both. No other
code may base a decision on these headers. url_scheme() is the one exception: it only affects URLs that go back to the
sender of the header.

Each gateway appends the address of its peer, and everything to the left of that came from the peer. So a chain is read
from the right, and the first address that is not a trusted gateway is the client.
"""

import re
from collections.abc import Iterable, Iterator
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address
from itertools import islice
from typing import NamedTuple

from objstore.http.protocol.head import HeadError
from objstore.http.server.console_channel import ENVIRON_KEY, ConsoleChannel
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import TLS_VERSION, Environ

GATEWAY_ADDRESS = "objstore.gateway_address"
"""The address of the connection, where REMOTE_ADDR was taken from a trusted gateway's header."""
HOPS_MAX = 16
"""The client of a longer chain of trusted gateways is unknown."""

_FOR, _PROTO, _FORWARDED = "HTTP_X_FORWARDED_FOR", "HTTP_X_FORWARDED_PROTO", "HTTP_FORWARDED"
_SCHEMES = ("http", "https")
_NODE_CHARACTERS_MAX = 64
_NODE = re.compile(r"\[([0-9A-Fa-f:.]+)\](?::[\w.-]+)?|([0-9.]+)(?::[\w.-]+)?|([0-9A-Fa-f:.]+)", re.ASCII)
_PAIR = re.compile(r'[ \t]*+(?:([\w!#$%&\'*+.^`|~-]++)=(?:"([^"\\]*+)"|([^";\s]*+))[ \t]*+)?(?:;|\Z)', re.ASCII)


class _Hop(NamedTuple):
    """A gateway's report about its peer. address is None if hidden or malformed, and scheme is '' if not stated."""

    address: IPv4Address | IPv6Address | None
    scheme: str = ""


class TrustedGateways:
    """The peers whose forwarding headers count: the setting `trusted_gateways`, and the proxy's own console."""

    def __init__(self, networks: Iterable[IPv4Network | IPv6Network], console: ConsoleChannel | None = None) -> None:
        self._networks = tuple(networks)
        self._console = console

    def __contains__(self, peer: str) -> bool:
        return self._trusts(_address(peer.partition("%")[0]))

    def resolve(self, environ: Environ) -> None:
        """Replaces the request's address and scheme by those of the client, if it comes from a trusted gateway.

        REMOTE_ADDR becomes empty if the gateway hides the client, because the gateway's own address could have rights
        that the client must not get. Raises HeadError if the two kinds of header contradict each other.
        """
        peer = environ["REMOTE_ADDR"]
        if self._console is not None and ENVIRON_KEY in environ:
            environ.update(self._console.client_of(environ.pop(ENVIRON_KEY)))
            environ[GATEWAY_ADDRESS], environ["REMOTE_PORT"] = peer, ""
            return
        if not self._networks or peer not in self:
            return
        own_scheme = environ["wsgi.url_scheme"]
        addresses, schemes = set(), set()
        if _FOR in environ:
            addresses.add(self._client(_Hop(_address(node)) for node in _from_right(environ[_FOR])).address)
        if _FOR in environ or _PROTO in environ:
            schemes.add(_trusted_scheme(next(_from_right(environ.get(_PROTO, "")))) or own_scheme)
        if _FORWARDED in environ:
            client = self._client(map(_hop, _from_right(environ[_FORWARDED])))
            addresses.add(client.address)
            schemes.add(_trusted_scheme(client.scheme) or own_scheme)
        if len(addresses) > 1 or len(schemes) > 1:
            # A gateway that writes one kind passes the other on from the client, and we cannot know which is which.
            raise HeadError(HTTPStatus.BAD_REQUEST, "Forwarded contradicts X-Forwarded-For or X-Forwarded-Proto")
        if schemes:
            environ["wsgi.url_scheme"] = schemes.pop()
            environ.pop(TLS_VERSION, None)  # It describes the gateway's connection, and not the client's.
        if addresses:
            environ[GATEWAY_ADDRESS] = peer
            environ["REMOTE_ADDR"], environ["REMOTE_PORT"] = str(addresses.pop() or ""), ""

    def _client(self, hops: Iterator[_Hop]) -> _Hop:
        """Returns the first untrusted hop, or the leftmost if all are trusted. hops is not empty and starts at the
        right."""
        for hop in islice(hops, HOPS_MAX):
            if not self._trusts(hop.address):
                return hop
        return hop if next(hops, None) is None else _Hop(None)

    def _trusts(self, address: IPv4Address | IPv6Address | None) -> bool:
        return address is not None and any(address in network for network in self._networks)


def url_scheme(environ: Environ) -> str:
    """Returns the scheme for URLs in a response. It follows the forwarding headers of any peer.

    Never use it for authorization; wsgi.url_scheme is the scheme that can be trusted.
    """
    stated = environ.get(_PROTO, "").partition(",")[0].strip().lower()
    if not stated and _FORWARDED in environ:
        stated = _hop(environ[_FORWARDED].partition(",")[0]).scheme
    scheme: str = stated if stated in _SCHEMES else environ.get("wsgi.url_scheme", "http")
    return scheme


def _from_right(header: str) -> Iterator[str]:
    """Yields the items of a list from the right.

    Quotation marks are ignored, so that one that the client left open cannot hide the items that gateways have
    appended. An item that this cuts in two is malformed.
    """
    return (item.strip() for item in reversed(header.rsplit(",", HOPS_MAX + 1)))


def _trusted_scheme(stated: str) -> str:
    """Returns https, http for any other scheme, or '' if no scheme is stated."""
    return "https" if stated.lower() == "https" else "http" if stated else ""


def _hop(element: str) -> _Hop:
    """Parses one element of Forwarded, such as `for="[2001:db8::1]:4711";proto=https`."""
    values: dict[str, str] = {}
    position = 0
    while position < len(element):
        pair = _PAIR.match(element, position)
        if pair is None or (pair[1] and pair[1].lower() in values):
            return _Hop(None, "unknown")
        if pair[1]:
            values[pair[1].lower()] = pair[2] or pair[3] or ""
        position = pair.end()
    return _Hop(_address(values.get("for", "")), values.get("proto", "").lower())


def _address(node: str) -> IPv4Address | IPv6Address | None:
    """Parses an address with or without a port. An IPv4-mapped IPv6 address becomes the IPv4 address."""
    return _parsed_address(node) if len(node) <= _NODE_CHARACTERS_MAX else None


@lru_cache(maxsize=4096)
def _parsed_address(node: str) -> IPv4Address | IPv6Address | None:
    found = _NODE.fullmatch(node)
    if found is None:
        return None
    try:
        address = ip_address(found[1] or found[2] or found[3])
    except ValueError:
        return None
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address
