"""Foreign nodes: storage servers in the rings that belong to no member of the cluster, such as Swift's servers.

The only state that they report is the MD5 of their ring files, through GET /recon/ringmd5. A server with different
rings does not replicate to the new locations of partitions, so the next step must wait until an operator has copied the
rings there. cluster/rebalance/steps.py has the rule for servers that do not report their rings.
"""

import hashlib
import json
import os
import time
from collections.abc import Callable, Mapping
from collections.abc import Set as AbstractSet
from pathlib import Path

from objstore.client.errors import ChannelError
from objstore.client.exchange import BoundedResponse, exchange_once
from objstore.cluster.fan_out import ParallelCaller, call_each
from objstore.cluster.state.ring_manifest import RING_SUFFIX
from objstore.http.status import HTTPStatus
from objstore.ring.formats.ring_file import load_shared
from objstore.runtime.disk import presence
from objstore.runtime.net.listen import Address

REQUEST_TIMEOUT_S = 3.0
TOTAL_TIMEOUT_S = 15.0
"""Timeout for querying all servers. If there are more than AT_ONCE, some are queried in sequence."""
RECHECK_INTERVAL_S = 60.0
_RESPONSE_BYTES_MAX = 1 << 18
Digests = Mapping[str, str]
"""The hexadecimal MD5 of each ring file, by base name."""


class ForeignNodes:
    """The foreign nodes in the rings in `etc`. The methods raise OSError or RingFileError if a ring cannot be read."""

    def __init__(
        self,
        etc: Path,
        at_once: ParallelCaller,
        monotonic: Callable[[], float] = time.monotonic,
        ask: Callable[[Address], Digests | None] | None = None,
    ) -> None:
        """Stores the dependencies. `ask` returns a server's ring digests, or None if it reports none, and must not
        raise."""
        self._etc = etc
        self._at_once = at_once
        self._monotonic = monotonic
        self._query = ask or ring_digests
        self._found: tuple[int, Mapping[Address, Digests]] = (-1, {})
        self._behind: tuple[int, float, list[Address]] = (-1, 0.0, [])

    def among(self, known: AbstractSet[Address], version: int) -> list[Address]:
        """Returns the servers in the rings of this version that are not in `known`."""
        return sorted(self._rings_of(known, version))

    def behind(self, known: AbstractSet[Address], version: int) -> list[Address]:
        """Returns the foreign servers that report different rings. The result is cached for RECHECK_INTERVAL_S."""
        checked_version, checked_s, found = self._behind
        if checked_version != version or self._monotonic() - checked_s >= RECHECK_INTERVAL_S:
            found = self._query_all(self._rings_of(known, version))
            self._behind = version, self._monotonic(), found
        return found

    def _rings_of(self, known: AbstractSet[Address], version: int) -> Mapping[Address, Digests]:
        """Returns the ring digests that each foreign server should have."""
        if self._found[0] != version:
            found: dict[Address, dict[str, str]] = {}
            for path in presence.matching(self._etc, f"*{RING_SUFFIX}"):
                digest = hashlib.md5(path.read_bytes(), usedforsecurity=False).hexdigest()
                for device in load_shared(path).devices:
                    if device is not None and (device.ip, device.port) not in known:
                        found.setdefault((device.ip, device.port), {})[path.name] = digest
            self._found = version, found
        return self._found[1]

    def _query_all(self, expected: Mapping[Address, Digests]) -> list[Address]:
        addresses = sorted(expected)
        reported = call_each(self._query, addresses, TOTAL_TIMEOUT_S, at_once=self._at_once)
        return [address for address in addresses if _has_other_rings(reported.get(address), expected[address])]


def _has_other_rings(reported: Digests | None, expected: Digests) -> bool:
    return reported is not None and any(reported.get(name) != digest for name, digest in expected.items())


def ring_digests(address: Address, timeout_s: float = REQUEST_TIMEOUT_S) -> Digests | None:
    """Returns a storage server's ring digests, or None if it does not report them. Blocks for `timeout_s` at most."""
    response = query_server(address, "GET /recon/ringmd5", timeout_s)
    return None if response is None else parsed(response.body)


def query_server(address: Address, request: str, timeout_s: float) -> BoundedResponse | None:
    """Sends `request`, a method and a path, and returns the response if it is a 200, or else None. Blocks for
    `timeout_s` at most."""
    (method, path), deadline = request.split(" ", 1), time.monotonic() + timeout_s
    try:
        response = exchange_once(address, method, path, {}, deadline=deadline, body_max=_RESPONSE_BYTES_MAX)
    except OSError, ChannelError:
        return None
    return response if response.status == HTTPStatus.OK else None


def parsed(body: bytes) -> Digests | None:
    """Parses a body such as {"/etc/swift/object.ring.gz": MD5} into digests by base name. Returns None if it is
    invalid."""
    try:
        value = json.loads(body)
    except ValueError, RecursionError:
        return None
    if not isinstance(value, dict) or not all(isinstance(each, str) for each in value.values()):
        return None
    return {os.path.basename(path): digest for path, digest in value.items()}
