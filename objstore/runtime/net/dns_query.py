"""CNAME queries to name servers, which do not block other green threads.

dnspython encodes and decodes the messages. This module owns the socket and waits for it in the hub. Each query has its
own socket, connected to one server, so the kernel chooses the port and drops datagrams from other senders. A response
is accepted only if it has the query's id and name. A truncated response counts as a failure, because an alias always
fits into a datagram.

Source: RFC 1035 4.1, 3.3.1; RFC 5452 4 (forged responses).
"""

import _socket
from collections.abc import Sequence
from dataclasses import dataclass

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.rcode
import dns.rdatatype
import dns.resolver

from objstore.runtime import green

PORT = 53
_RESPONSE_BYTES = 4096

Server = tuple[str, int]
"""The address and port of a name server."""


class DnsQueryFailed(Exception):
    """No name server gave a conclusive response. The message lists each server and its failure."""


@dataclass(frozen=True, slots=True)
class Alias:
    """The result of a CNAME query.

    name: The canonical name, in lower case and without the final dot. It is '' if the host is unknown or not an alias.
    ttl_s: How long the result may be cached. It is 0 if `name` is ''.
    """

    name: str
    ttl_s: int = 0


def system_servers() -> list[Server]:
    """Returns the name servers in /etc/resolv.conf, or an empty list if that file cannot be read."""
    try:
        return [(str(address), PORT) for address in dns.resolver.Resolver().nameservers]
    except dns.exception.DNSException:
        return []


def alias_of(name: str, servers: Sequence[Server], timeout_s: float) -> Alias:
    """Queries the servers in order, each for at most timeout_s. Raises DnsQueryFailed, also for an invalid name."""
    try:
        query = dns.message.make_query(dns.name.from_text(name), dns.rdatatype.CNAME)
    except dns.exception.DNSException as error:
        raise DnsQueryFailed(f"{name!r} is not a host name: {error}") from None
    problems = []
    for server in servers:
        try:
            response = _send_query(query, server, timeout_s)
        except (OSError, green.TimedOut, dns.exception.DNSException) as error:
            problems.append(f"{server[0]}: {str(error) or 'no response'}")
            continue
        code = response.rcode()
        if code in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN) and not response.flags & dns.flags.TC:
            return _alias_in(response, query)
        problems.append(f"{server[0]}: {dns.rcode.to_text(code)}")
    raise DnsQueryFailed("; ".join(problems) or "no name server is configured")


def _send_query(query: dns.message.Message, server: Server, timeout_s: float) -> dns.message.Message:
    """Sends a query to one server and returns its response. Raises OSError, TimedOut or DNSException."""
    family = _socket.AF_INET6 if ":" in server[0] else _socket.AF_INET
    # socket.socket may be eventlet's class, whose own waits would not observe the deadline below.
    udp = _socket.socket(family, _socket.SOCK_DGRAM | _socket.SOCK_NONBLOCK | _socket.SOCK_CLOEXEC)
    try:
        udp.connect(server)
        udp.send(query.to_wire())
        with green.deadline(timeout_s):
            while True:
                green.wait_readable(udp.fileno())
                try:
                    response = dns.message.from_wire(udp.recv(_RESPONSE_BYTES), ignore_trailing=True)
                except BlockingIOError, dns.exception.DNSException:
                    continue  # The datagram is malformed or forged. The real response may still follow.
                if query.is_response(response):
                    return response
    finally:
        udp.close()


def _alias_in(response: dns.message.Message, query: dns.message.Message) -> Alias:
    queried = query.question[0].name
    for rrset in response.answer:
        if rrset.rdtype == dns.rdatatype.CNAME and rrset.name == queried:
            return Alias(rrset[0].target.to_text(omit_final_dot=True).lower(), rrset.ttl)
    return Alias("")
