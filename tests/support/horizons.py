"""The horizon trackers of all servers of a ring, which read each other's real recon reports without a network."""

import json
from pathlib import Path
from random import Random

from objstore.backend.daemon.pass_ import PassReport
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Reply
from objstore.proxy.middleware.monitoring.recon import ReconReports, ReconSettings
from objstore.replication.horizon import HorizonTracker, ReclaimHorizon
from objstore.ring.model import Ring
from objstore.runtime import green
from objstore.storage.reclaim import RECLAIM_AGE_S
from tests.support.clock import SimClock


class Horizons:
    """trackers, down: By the servers' addresses, which must differ. request_count, byte_count: The traffic so far."""

    def __init__(self, root: Path, ring: Ring) -> None:
        self.clock, self.down = SimClock(), set()
        self.request_count = self.byte_count = 0
        self.trackers: dict[str, HorizonTracker] = {}
        self._ring = ring
        self._drives: dict[str, set[tuple[str, str]]] = {}
        self._reports = {}
        thread = green.ThreadPool(1)
        for device in filter(None, ring.devices):
            ip = device.replication_ip
            self._drives.setdefault(ip, set()).add(("objects", device.device))
            if ip not in self.trackers:
                horizon = ReclaimHorizon(root / ip, "object", self.clock)
                tracker = HorizonTracker(horizon, RECLAIM_AGE_S, self, {ip}, device.replication_port, self.clock)
                tracker._thread, self.trackers[ip] = thread, tracker
                settings = ReconSettings.from_pairs({"recon_cache_path": str(root / ip)})[0]
                self._reports[ip] = ReconReports(settings, root, self.clock).by_path["replicated/object"]
        self._order = Random(1).sample(list(self.trackers), len(self.trackers))

    def request(self, node, method, path):
        self.request_count += 1
        if node.device.replication_ip in self.down:
            return NodeFailure("down")
        body = json.dumps(self._reports[node.device.replication_ip]()).encode()
        self.byte_count += len(body)
        return Reply(node, 200, {}, body)

    def run(self, seconds: float) -> None:
        """Lets the time pass, in which every running server finishes one pass at its own moment."""
        for ip in self._order:
            self.clock.advance(seconds / len(self._order))
            if ip not in self.down:
                self.trackers[ip].covered |= self._drives[ip]
                self.trackers[ip].finished(PassReport(self.clock.now().seconds, 0.0, 1), {"objects": self._ring})
