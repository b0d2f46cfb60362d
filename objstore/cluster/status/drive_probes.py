"""Measures which drives of the rings can be read and written from this machine, for `objstore status`.

Status sends the same PROBE (core/wire/probe.py) with the same deadline as a proxy's readiness check. Its result
therefore depends neither on the ring coordinator nor on the agents, which may have failed together with the drives.
"""

import errno
import random
import socket
import time
from collections.abc import Collection
from functools import partial
from urllib.parse import quote

from objstore.client.errors import ChannelError
from objstore.client.exchange import BoundedResponse, exchange_once, read_response
from objstore.cluster.fan_out import call_each
from objstore.cluster.health.availability import DriveAccess, DrivePlace, ProbeResult
from objstore.core.traffic import TrafficMode
from objstore.core.wire import probe
from objstore.core.wire.handshake import CHALLENGE, Hello, accept_challenge, new_nonce
from objstore.core.wire.identity import REFUSED, other_protocol
from objstore.core.wire.protocol import PROTOCOL, PROTOCOL_HEADER
from objstore.http.client.peer_identity import ClusterIdentity
from objstore.http.status import HTTPStatus, is_success
from objstore.http.transport.traffic import TrafficSource
from objstore.runtime.net.listen import Address, format_address

PROBES_MAX = 256
"""In a cluster with more drives and servers, the others are known only from the coordinator's view."""
_BODY_MAX = 1 << 16
_REASON_CHARACTERS = 200
_LOCAL_ERRORS = (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS)
"""These errors say nothing about the server."""
_MARGIN_S = 0.2
"""The time in which the probes that have timed out report that."""


def probe_drives(
    identity: ClusterIdentity, places: Collection[DrivePlace], timeout_s: float, *, attempts: int = 1
) -> dict[DrivePlace, ProbeResult]:
    """Probes up to PROBES_MAX of the drives at once, and blocks for about `timeout_s` in each attempt.

    attempts: How often a probe may time out. On a busy machine, the caller itself can be the cause of a timeout.
    A drive is left out if its result is unknown, for example because its server has rejected the request.
    """
    if identity.traffic is not None and (policy := identity.traffic.recent()).encrypts:
        identity.traffic.tls_context(policy.keys[0], is_server=False)  # The first call is slow, and is not timed.
    waiting, call = random.sample(sorted(places), min(len(places), PROBES_MAX)), partial(_probe, identity, timeout_s)
    found: dict[DrivePlace, ProbeResult | None] = {}
    for _ in range(attempts):
        found |= call_each(call, waiting, timeout_s + _MARGIN_S, threads=PROBES_MAX)
        waiting = [place for place in waiting if place not in found or ((each := found[place]) and each.has_timed_out)]
    return {place: result for place, result in sorted(found.items()) if result is not None}


def _probe(identity: ClusterIdentity, timeout_s: float, place: DrivePlace) -> ProbeResult | None:
    (address, drive), deadline_s = place, time.monotonic() + timeout_s
    on_timeout = DriveAccess.UNREACHABLE

    def greet(plain: socket.socket) -> socket.socket:
        nonlocal on_timeout
        greeted = _greet(plain, address, identity.traffic, deadline_s)
        on_timeout = DriveAccess.UNAVAILABLE  # The server responds, so only its drive can hang.
        return greeted

    headers = dict([identity.header(address), ("Content-Length", "0")])
    try:
        response = exchange_once(
            address, probe.METHOD, f"/{quote(drive)}", headers, deadline=deadline_s, body_max=_BODY_MAX, secure=greet
        )
    except TimeoutError:
        return ProbeResult(on_timeout, f"no response within {timeout_s:g} s", has_timed_out=True)
    except OSError as error:
        is_local = error.errno in _LOCAL_ERRORS
        return None if is_local else ProbeResult(DriveAccess.UNREACHABLE, error.strerror or str(error))
    except ChannelError as error:
        reason = str(error).removeprefix(f"{format_address(address)}: ")
        return ProbeResult(DriveAccess.UNREACHABLE, _printable(reason))
    return _result_of(response)


def _greet(plain: socket.socket, address: Address, traffic: TrafficSource, deadline_s: float) -> socket.socket:
    """Sends OPTIONS, and proves the cluster key if the traffic mode uses it. Raises ChannelError or OSError.

    This is the blocking form of http/client/handshake.py, which needs an event loop.
    """
    policy, peer = traffic.recent(), format_address(address)
    hello = Hello(peer, policy.encrypts, new_nonce(time.time()))
    line = "" if policy.mode is TrafficMode.OPEN else "{}: {}\r\n".format(*hello.header(policy.keys))
    line += f"{PROTOCOL_HEADER}: {PROTOCOL}\r\n"
    plain.sendall(f"OPTIONS / HTTP/1.1\r\nHost: {peer}\r\nContent-Length: 0\r\n{line}\r\n".encode())
    headers = read_response(plain, peer, deadline_s, _BODY_MAX).headers
    if reason := other_protocol(headers):
        raise ChannelError(reason)
    if CHALLENGE not in headers and REFUSED not in headers and not policy.mode.requires_key:
        return plain
    agreement = accept_challenge(headers.get(CHALLENGE, ""), hello, policy.keys)
    if agreement is None:
        raise ChannelError(headers.get(REFUSED, "the server does not prove the cluster key"))
    plain.sendall(agreement.caller_proof())
    return traffic.tls_context(agreement.key, is_server=False).wrap_socket(plain) if agreement.uses_tls else plain


def _result_of(response: BoundedResponse) -> ProbeResult | None:
    if REFUSED in response.headers:
        return ProbeResult(DriveAccess.UNREACHABLE, _printable(response.headers[REFUSED]))
    space, disks = probe.DriveSpace.of(response.headers), probe.disks_of(response.headers)
    if is_success(response.status):
        return ProbeResult(DriveAccess.WRITABLE, space=space, disks=disks)
    if probe.READABLE in response.headers:
        reason = _printable(response.body.decode(errors="replace"))
        return ProbeResult(DriveAccess.READ_ONLY, reason, space=space, disks=disks)
    if response.status < HTTPStatus.INTERNAL_SERVER_ERROR or response.status == HTTPStatus.NOT_IMPLEMENTED:
        return None
    return ProbeResult(DriveAccess.UNAVAILABLE)


def _printable(text: str) -> str:
    return "".join(filter(str.isprintable, text))[:_REASON_CHARACTERS]
