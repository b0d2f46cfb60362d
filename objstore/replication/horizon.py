"""The reclaim horizon: the time up to which every drive of the cluster has replicated its data.

Deletions age only while the horizon follows the clock (storage/reclaim.py). There is one horizon for each kind of
server, and every node computes it for itself. See doc/decisions/0048-reclaim-horizon.md.

1. After a pass without failures or deferred work, a repair daemon records the pass's start for each drive that it
   covered. The record counts once another such pass has begun a settling time later.
2. Servers publish these records as /recon/replicated/<kind>.
3. The daemon asks the server of every drive in the rings. If all respond, the oldest record is the new horizon.
4. Servers also publish the result of that survey. A daemon that receives a recent one for the same drives takes it over
   and asks no further. All ask in the same order, so most of them need a few requests, however large the cluster is.

The values are in <kind>.recon. Their loss only delays reclaiming.

    "replicated_until": {"<datadir>": {"<drive>": [<time that counts>, <time that is settling>]}}
    "reclaim_horizon": <time>
    "horizon_survey": [<digest of the drives>, <time of the survey>, <oldest record, or 0>]
"""

import hashlib
import json
import logging
import math
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NamedTuple

from objstore.backend.daemon import recon
from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.pass_ import DEFERRED, PassReport
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus
from objstore.ring.local import local_devices
from objstore.ring.model import Device, ReplicaLocation, Ring
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.net.interfaces import local_addresses
from objstore.storage.reclaim import settling_s

_REREAD_S = 5.0
_RESPONSE_TIMEOUT_S = 10.0
_UPDATES_PER_SETTLING = 12
"""Nodes with different horizons send reclaimed tombstones back to each other, so they must not differ for long."""
_SURVEYS_PER_SETTLING = 6
"""Another node's survey is reused for two updates."""
_NO_SUCH_REPORT = (HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED)
"""The responses of a server without the recon filter."""
_log = logging.getLogger("objstore.replication")


class _Survey(NamedTuple):
    """The oldest record of some drives at a Unix time. It is 0 if a drive had none or its server did not respond."""

    drives: str
    at_s: float
    oldest_s: float


class ReclaimHorizon:
    """A node's horizon for one kind of server, as any of its processes reads it. `memory` is its recon cache."""

    def __init__(self, memory: Path | str, kind: str, clock: Clock) -> None:
        self.path = recon.recon_file(Path(memory), kind)
        self.kind = kind
        self._clock = clock
        self._known = -math.inf, 0.0

    def __call__(self) -> float:
        """Returns the horizon as Unix time, or 0 if there is none. It reads a small file every few seconds."""
        read_s, horizon_s = self._known
        if self._clock.monotonic() - read_s >= _REREAD_S:
            try:
                horizon_s = _time(recon.read(self.path).get(recon.RECLAIM_HORIZON))
            except OSError:
                horizon_s = 0.0
            self._known = self._clock.monotonic(), horizon_s
        return horizon_s if horizon_s <= self._clock.now().seconds else 0.0

    def store(self, horizon_s: float) -> None:
        """Blocks. Raises OSError."""
        recon.merge(self.path, {recon.RECLAIM_HORIZON: horizon_s})
        self._known = self._clock.monotonic(), horizon_s


@dataclass
class HorizonTracker:
    """Advances the horizon after the passes of one repair daemon.

    addresses, port: The values by which the rings identify this node's drives.
    covered: The data directories and drives that the current pass has covered entirely. The daemon adds to it.
    """

    horizon: ReclaimHorizon
    reclaim_age_s: float
    client: NodeClient
    addresses: Collection[str]
    port: int
    clock: Clock
    covered: set[tuple[str, str]] = field(default_factory=set)
    _due_s: float = field(default=-math.inf, init=False)
    _thread: green.ThreadPool = field(default_factory=lambda: green.ThreadPool(1), init=False)

    def finished(self, report: PassReport, rings: Mapping[str, Ring]) -> None:
        """Takes note of a pass. `rings` has all rings of this kind of server, by data directory."""
        covered, self.covered = self.covered, set()
        if not (covered and report.is_complete) or report.counts.get(DEFERRED) or self.clock.monotonic() < self._due_s:
            return
        self._due_s = self.clock.monotonic() + settling_s(self.reclaim_age_s) / _UPDATES_PER_SETTLING
        try:
            own = self._thread.run(self._record, covered, report.started_s)
            if (survey := self._survey(rings, own)) is None:
                return
            self._thread.run(recon.merge, self.horizon.path, {recon.HORIZON_SURVEY: survey})
            if survey.oldest_s:
                self._thread.run(self.horizon.store, survey.oldest_s)
        except OSError as error:
            _log.warning("path=%s problem=%r: deletions cannot be reclaimed", self.horizon.path, str(error))

    def _record(self, covered: Collection[tuple[str, str]], started_s: float) -> Mapping[str, Any]:
        """Records a pass, and returns all records of the node. Times in the future are from a wrong clock."""
        records: dict[str, Any] = {}

        def entries(known: Mapping[str, Any]) -> Mapping[str, object]:
            records.update(_mapping(known, recon.REPLICATED_UNTIL))
            for datadir, drive in covered:
                counting_s, pending_s = _record_of(records, datadir, drive)
                if not 0 < pending_s <= started_s:
                    counting_s, pending_s = 0.0, started_s
                elif started_s - pending_s >= settling_s(self.reclaim_age_s):
                    counting_s, pending_s = pending_s, started_s
                records[datadir] = {**_mapping(records, datadir), drive: [counting_s, pending_s]}
            is_ahead = _time(known.get(recon.RECLAIM_HORIZON)) > self.clock.now().seconds
            return {recon.REPLICATED_UNTIL: records, **({recon.RECLAIM_HORIZON: {}} if is_ahead else {})}

        recon.change(self.horizon.path, entries)
        return records

    def _survey(self, rings: Mapping[str, Ring], own: Mapping[str, Any]) -> _Survey | None:
        """Finds the oldest record of all drives in the rings, or returns None while this node's own drives lack one.

        Another node's result is limited by this node's own records, which cover the servers that keep none.
        """
        local = {(datadir, name) for datadir, ring in rings.items() for name in self._local(ring)}
        oldest_s = min((_record_of(own, *each)[0] for each in local), default=0.0)
        if not oldest_s:
            return None
        drives, now_s = _digest_of_drives(rings), self.clock.now().seconds
        responses: dict[tuple[str, int], Mapping[str, Any] | None] = {}
        for datadir, ring in rings.items():
            mine = {device.id for device in self._local(ring).values()}
            for device in ring.devices:
                if oldest_s and device is not None and device.id not in mine:
                    address = device.replication_ip, device.replication_port
                    if address not in responses:
                        responses[address] = self._query(device)
                    if (report := responses[address]) is None:
                        continue
                    if (other := self._recent_survey(report, drives, now_s)) is not None:
                        return other._replace(oldest_s=min(oldest_s, other.oldest_s))
                    records = _mapping(report, recon.REPLICATED_UNTIL)
                    oldest_s = min(oldest_s, _record_of(records, datadir, device.device)[0])
        return _Survey(drives, now_s, oldest_s)

    def _recent_survey(self, report: Mapping[str, Any], drives: str, now_s: float) -> _Survey | None:
        match report.get(recon.HORIZON_SURVEY):
            case [digest, at_s, oldest_s] if digest == drives:
                if 0 <= now_s - _time(at_s) < settling_s(self.reclaim_age_s) / _SURVEYS_PER_SETTLING:
                    return _Survey(drives, _time(at_s), _time(oldest_s))
        return None

    def _local(self, ring: Ring) -> Mapping[str, Device]:
        return local_devices(ring, self.addresses, self.port)

    def _query(self, device: Device) -> Mapping[str, Any] | None:
        """Returns the report of a drive's server, or None if it keeps no records."""
        server = ReplicaLocation(replace(device, device="recon"))  # The first segment of a path is usually a drive.
        reply = self.client.request(server, "GET", f"/replicated/{self.horizon.kind}")
        if isinstance(reply, NodeFailure):
            _log.warning("deletions are kept until this server responds: %s", reply.reason)
            return {}
        if reply.status in _NO_SUCH_REPORT:
            return None
        try:
            report = json.loads(reply.body) if reply.is_success else {}
        except ValueError, RecursionError:
            return {}
        return report if isinstance(report, Mapping) else {}


def horizon_tracker(context: DaemonContext[Any], kind: str, reclaim_age_s: float, connect_s: float) -> HorizonTracker:
    """Builds the tracker of a daemon for one kind of server."""
    return HorizonTracker(
        ReclaimHorizon(context.settings.recon_directory, kind, context.clock),
        reclaim_age_s,
        NodeClient(context.name, Timeouts(connect_s, _RESPONSE_TIMEOUT_S), ConnectionPool(current_identity())),
        local_addresses(context.address[0]),
        context.address[1],
        context.clock,
    )


def _digest_of_drives(rings: Mapping[str, Ring]) -> str:
    drives = [
        f"{datadir} {device.replication_ip} {device.replication_port} {device.device}"
        for datadir in sorted(rings)
        for device in filter(None, rings[datadir].devices)
    ]
    return hashlib.sha256("\n".join(drives).encode(errors="surrogatepass")).hexdigest()


def _record_of(records: Mapping[str, Any], datadir: str, drive: str) -> tuple[float, float]:
    match _mapping(records, datadir).get(drive):
        case [counting_s, pending_s]:
            return _time(counting_s), _time(pending_s)
    return 0.0, 0.0


def _mapping(value: object, key: str) -> Mapping[str, Any]:
    found = value.get(key) if isinstance(value, Mapping) else None
    return found if isinstance(found, Mapping) else {}


def _time(value: object) -> float:
    return float(value) if isinstance(value, int | float) and 0 < value < 1e11 else 0.0
