"""One round of PROBE requests (core/wire/probe.py) to the drives of some rings, with a fixed deadline.

A worker cannot probe thousands of drives within that deadline. Successive surveys of a large ring therefore take its
servers in turn, and keep the earlier results for the others.
"""

import os
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from objstore.backend.peers.exchange import BackendCaller, BackendRequest, wait_for_completed
from objstore.core.wire import probe
from objstore.http.client.errors import PeerTimedOut
from objstore.http.status import HTTPStatus, is_success
from objstore.ring.model import Device, ReplicaLocation, Ring
from objstore.runtime import green
from objstore.runtime.net.listen import format_address

DEADLINE_S = 2.0
DRIVES_MAX = 256
"""The most drives of one ring that a survey probes."""
_LANES_PER_SERVER = 4
"""The number of concurrent requests to one server. A hung drive occupies one of them."""


@dataclass(slots=True)
class RingSurvey:
    """The drives of one ring that have so far responded as readable and as writable, by ID.

    responses: The headers of each drive's response to PROBE.
    skipped: The drives that this survey does not probe. Those that none has probed yet count as usable.
    turns: In a large ring, the number of the survey that last probed each drive.
    """

    ring: Ring
    is_strong: bool
    readable: set[int] = field(default_factory=set)
    writable: set[int] = field(default_factory=set)
    responses: dict[int, Mapping[str, str]] = field(default_factory=dict)
    skipped: set[int] = field(default_factory=set)
    turns: dict[int, int] = field(default_factory=dict)

    @property
    def drives(self) -> list[Device]:
        return [device for device in self.ring.devices if device is not None]

    @property
    def probe_count(self) -> int:
        return self.ring.device_count - len(self.skipped)

    def stale(self, *kinds: probe.Staleness) -> set[int]:
        return {drive for drive, headers in self.responses.items() if headers.get(probe.STALE) in kinds}

    def follow(self, previous: RingSurvey | None) -> None:
        """Limits the survey to the drives that have waited longest. Up to half of them are drives that have failed."""
        if self.ring.device_count <= DRIVES_MAX:
            return
        previous = previous or self
        turns, salt = previous.turns, os.getpid()
        waiting = sorted(self.drives, key=lambda each: (turns.get(each.id, 0), hash((salt, each.ip, each.port))))
        failed = [each.id for each in waiting if each.id in turns and each.id not in previous.writable]
        chosen = list(dict.fromkeys([*failed[: DRIVES_MAX // 2], *(each.id for each in waiting)]))[:DRIVES_MAX]
        self.skipped = {each.id for each in waiting}.difference(chosen)
        self.readable = {each for each in self.skipped if each not in turns or each in previous.readable}
        self.writable = {each for each in self.skipped if each not in turns or each in previous.writable}
        self.responses = {each: headers for each, headers in previous.responses.items() if each in self.skipped}
        self.turns = turns | dict.fromkeys(chosen, max(turns.values(), default=0) + 1)


class DriveSurvey:
    """A survey that runs in the background. Its `rings` can be read while it is still waiting for slow servers."""

    def __init__(
        self, caller: BackendCaller, rings: Mapping[str, RingSurvey], previous: DriveSurvey | None = None
    ) -> None:
        for name, found in rings.items():
            found.follow(None if previous is None else previous.rings.get(name))
        self.rings: Mapping[str, RingSurvey] = rings
        self.started_s = green.monotonic()
        self.ended_s: float | None = None
        self._caller = caller
        self._ended = green.Future()

    def run(self) -> None:
        """Probes the drives, and returns within DEADLINE_S."""
        lanes = []
        try:
            for found in self.rings.values():
                by_server = defaultdict(list)
                for device in found.drives:
                    if device.id not in found.skipped:
                        by_server[device.ip, device.port].append(device)
                for devices in by_server.values():
                    pending = iter(devices)
                    lanes += [green.spawn(self._probe_all, found, pending) for _ in devices[:_LANES_PER_SERVER]]
            for lane in lanes:
                lane.join()
        finally:
            self.ended_s = green.monotonic()
            self._ended.set()

    def wait(self, age_s: float) -> None:
        """Waits until the survey has ended or has run for age_s."""
        with suppress(green.TimedOut):
            self._ended.wait(max(0.0, self.started_s + age_s - green.monotonic()))

    def _probe_all(self, found: RingSurvey, pending: Iterator[Device]) -> None:
        for device in pending:
            status, headers = self._probe(device)
            is_writable, found.responses[device.id] = is_success(status), headers
            if is_writable:
                found.writable.add(device.id)
            if is_writable or probe.READABLE in headers:
                found.readable.add(device.id)

    def _probe(self, device: Device) -> tuple[int, Mapping[str, str]]:
        """Returns the status and the headers of the response. The status is 503 if there is no response in time."""
        deadline_s = self.started_s + DEADLINE_S
        if green.monotonic() >= deadline_s:
            return HTTPStatus.SERVICE_UNAVAILABLE, {}
        headers = [("Host", format_address((device.ip, device.port))), ("Content-Length", "0")]
        exchange = self._caller.start(ReplicaLocation(device), BackendRequest(probe.METHOD, "", headers))
        if not wait_for_completed([exchange], deadline_s):
            exchange.abort(PeerTimedOut(f"no response to {probe.METHOD} within {DEADLINE_S:g} s"))
        head = exchange.head
        exchange.discard()
        return (HTTPStatus.SERVICE_UNAVAILABLE, {}) if head is None else (head.status, head.headers)
