"""The doctor's checks of clocks.

S3 clients depend on correct clocks, because by default a request is refused if it was signed more than 15 minutes
before or after the server's time. Only this node and the cluster's own servers are queried.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from objstore.cli.doctor.checks import DoctorFinding
from objstore.cli.recon.checks import ahead_s
from objstore.cli.recon.hosts import ReconHost, ReconQuery, ReconResponses, hosts, query_hosts, traffic_of
from objstore.cli.s3_settings import s3_settings
from objstore.cluster.local.servers import PROXY_NODE, ServerFile
from objstore.ring.formats.ring_file import RingFileError
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.host.clock_sync import is_synchronized

_QUERY_TIMEOUT_S = 2.0
_JITTER_S = 1.0
_TIME = ReconQuery("/recon/time")
_SYNC_STATES = {
    True: "synchronized by NTP",
    False: "not synchronized (install chrony)",
    None: "synchronization state unknown",
}


def describe_clock(servers: Sequence[ServerFile], now: Callable[[], float] = time.time) -> str:
    """Returns a description of the local time, for comparison with a client's clock."""
    text = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(now()))
    skew_s = _skew_s(servers)
    refusal = f"; S3 clients whose clocks are {skew_s} s off are refused (RequestTimeTooSkewed)" if skew_s else ""
    return f"the clock shows {text}, {_SYNC_STATES[is_synchronized()]}{refusal}"


def clock_warnings() -> Iterator[DoctorFinding]:
    if is_synchronized() is False:
        yield DoctorFinding("clock", "the clock is not synchronized", "install chrony or systemd-timesyncd")


def _skew_s(servers: Sequence[ServerFile]) -> int:
    """Returns the clock skew that the S3 API allows, or 0 if no local proxy serves S3."""
    for server in servers:
        if server.node == PROXY_NODE:
            try:
                settings = s3_settings(server.ini.path)
            except ConfigError:
                return 0
            return settings.allowable_clock_skew if settings.enabled else 0
    return 0


def check_clock_skew(
    servers: Sequence[ServerFile],
    ask: Callable[[Sequence[ReconHost], Sequence[ReconQuery], float], ReconResponses] | None = None,
) -> Iterator[DoctorFinding]:
    """Reports remote storage servers whose clocks differ from the local one. Unresponsive servers are ignored here."""
    own = {server.address for server in servers}
    rings = {path for server in servers for path in presence.matching(server.swift_dir, "*.ring.gz")}
    try:
        others = [host for host in hosts(sorted(rings)) if (host.ip, host.port) not in own]
    except RingFileError:
        return
    if not others:
        return
    ask = ask or partial(query_hosts, traffic=traffic_of(servers[0].swift_dir))
    responses = {host.ip: found[_TIME] for host, found in ask(others, [_TIME], _QUERY_TIMEOUT_S).items()}
    for ip, response in responses.items():
        seconds = ahead_s(response, _JITTER_S)
        if not seconds:
            continue
        side = "ahead of" if seconds > 0 else "behind"
        yield DoctorFinding(
            "clock",
            f"the clock of {ip} is {abs(seconds):.0f} s {side} this node's: its writes are misdated, "
            "and one node may reject S3 clients that another accepts",
            "synchronize both with chrony or systemd-timesyncd",
        )
