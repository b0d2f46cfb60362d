"""Listening sockets, which the supervisor binds before it forks and owns until it ends. Its workers inherit them.

SO_REUSEADDR is set, so that a restart does not wait for old connections to expire. SO_REUSEPORT is never used, because
closing such a socket resets the connections in its accept queue.
"""

import errno
import os
import socket

Address = tuple[str, int]
BACKLOG = 4096
_MAPPED = "::ffff:"


class CannotListen(Exception):
    """An address cannot be bound.

    is_taken: Another process is listening on it.
    is_missing: The machine does not have the address at present, or the name does not resolve.
    """

    def __init__(self, address: Address, error: OSError) -> None:
        self.address = address
        self.is_taken = error.errno == errno.EADDRINUSE
        self.is_missing = error.errno == errno.EADDRNOTAVAIL
        self.reason = "the address is already in use" if self.is_taken else os.strerror(error.errno or 0)
        super().__init__(f"{format_address(address)}: {self.reason}")


def listen(address: Address, backlog: int = BACKLOG, *, is_dual_stack: bool = False) -> socket.socket:
    """Returns a non-blocking TCP socket that listens on an address. Raises CannotListen.

    is_dual_stack: A wildcard address accepts both IPv4 and IPv6, unless the host has no IPv6. See unmapped().
    """
    host, port = address
    is_dual_stack = is_dual_stack and host in ("0.0.0.0", "::") and socket.has_dualstack_ipv6()
    host = "::" if is_dual_stack else host
    try:
        family = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)[0][0]
    except socket.gaierror as error:
        raise CannotListen(address, OSError(errno.EADDRNOTAVAIL, str(error))) from None
    sock = socket.socket(family, socket.SOCK_STREAM)
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if family == socket.AF_INET6:
            sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, not is_dual_stack)
        sock.bind((host, port))
        sock.listen(backlog)
        sock.setblocking(False)
    except OSError as error:
        sock.close()
        raise CannotListen(address, error) from None
    return sock


def unmapped(ip: str) -> str:
    """Returns a peer's address as policies and lists name it. A dual-stack socket reports IPv4 as ::ffff:a.b.c.d."""
    return ip.removeprefix(_MAPPED) if "." in ip else ip


def is_free(address: Address) -> bool:
    """Returns whether an address can be bound at this moment."""
    try:
        listen(address, backlog=1).close()
    except CannotListen:
        return False
    return True


def is_missing(host: str) -> bool:
    """Returns whether a host cannot be bound because it is not an address of this machine, or not yet."""
    try:
        listen((host, 0), backlog=1).close()
    except CannotListen as error:
        return error.is_missing
    except OSError:  # The machine lacks the address family.
        return False
    return False


def local_host(bind_ip: str) -> str:
    """Returns the address at which a client on this machine reaches a server. A wildcard becomes loopback."""
    return {"0.0.0.0": "127.0.0.1", "::": "::1", "": "127.0.0.1"}.get(bind_ip, bind_ip)


def format_address(address: Address) -> str:
    """Formats an address as host:port, with brackets around an IPv6 host."""
    host, port = address
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
