"""Keeps the confirmed time of a server's or daemon's process. See doc/decisions/0090-confirmed-time.md.

The record is written when the wall clock jumps or is confirmed, at a stop, and after midnight UTC, when the daemons
wake an idle cluster's drives anyway.
"""

import logging
import os
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from itertools import count
from pathlib import Path

from objstore.admin.node.peer_time import PeerTime
from objstore.backend.peers.clocks import is_confirmed_by_peers, lead_over_machines
from objstore.backend.peers.queue_rows import direct_client
from objstore.cluster.local.identity import identity_of
from objstore.cluster.local.time_record import TimeRecord
from objstore.core.addresses import is_loopback
from objstore.core.errors import DomainError, LockTimeout
from objstore.core.usage import day_of
from objstore.ring.model import ReplicaLocation
from objstore.ring.reload import ReloadingRing
from objstore.runtime import confirmed_time, green
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.confirmed_time import STEP_MAX_S, TimeAnchor
from objstore.runtime.host.clock_sync import synchronized_time_s

_POLL_S = 2.0
_POLLS_PER_QUERY = 5
_FIRST_COMPARISON_S = 1.5
_JUMPED = "the clock is %+.0f s from the confirmed time; deletions that depend on it are suspended"
_log = logging.getLogger("objstore.clock")


@dataclass(slots=True)
class TimeKeeper:
    """peers_confirm: Returns whether other machines have the time of the local wall clock."""

    record: TimeRecord
    anchor: TimeAnchor
    peers_confirm: Callable[[], bool]
    is_recorded: bool = False
    has_warned: bool = False

    def check(self, *, asks_peers: bool = True, is_last: bool = False) -> None:
        """Compares the clocks, looks for a confirmation if they differ, and updates the record if that is due."""
        wall, before = TimeAnchor.of_wall_clock(), self.anchor
        now = before.advanced(wall)
        if has_jumped := now.lead_s != 0:
            kernel_s = synchronized_time_s()
            is_synchronized = kernel_s is not None and abs(kernel_s - wall.time_s) <= STEP_MAX_S
            if is_synchronized or (asks_peers and self.peers_confirm()):
                now = wall
        is_due = is_last or not self.is_recorded or day_of(now.time_s) != day_of(before.time_s)
        if is_due or has_jumped or before.lead_s:
            self._store(now, is_last)
        confirmed_time.follow(self.anchor)
        if self.anchor.lead_s and not before.lead_s:
            _log.error(_JUMPED, now.lead_s)
        elif before.lead_s and not self.anchor.lead_s:
            _log.info("the time is confirmed; deletions that depend on it resume")

    def _store(self, now: TimeAnchor, is_last: bool) -> None:
        self.anchor = now

        def merged(stored: TimeAnchor | None) -> TimeAnchor:
            if stored is None:
                return now
            theirs = stored.advanced(now.confirmed())
            if now.lead_s and not theirs.lead_s:  # A command or another process has confirmed the time.
                self.anchor = theirs
            mine = self.anchor
            is_same = max(abs(theirs.time_s - mine.time_s), abs(stored.lead_s - mine.lead_s)) <= STEP_MAX_S / 2
            is_recent = not is_last or mine.time_s - stored.time_s <= STEP_MAX_S
            return stored if is_same and is_recent and day_of(stored.time_s) == day_of(mine.time_s) else mine

        try:
            green.ThreadPool(1).run(self.record.update, merged)
            self.is_recorded, self.has_warned = True, False
        except (OSError, LockTimeout) as error:
            if not self.has_warned:
                _log.warning("cannot record the time, so a jump of the clock at a restart may be missed: %s", error)
            self.is_recorded, self.has_warned = False, True

    def run_forever(self) -> None:
        for number in count():
            self.check(asks_peers=number % _POLLS_PER_QUERY == 0)
            green.sleep(_POLL_S)


_keeper: TimeKeeper | None = None
_held = ExitStack()
"""What the keeper holds until the process ends."""


def start(swift_dir: Path, recon_cache: Path) -> None:
    """Makes this process follow the machine's confirmed time. Only the first of its programs has an effect."""
    global _keeper
    if _keeper is not None:
        return
    record = TimeRecord.beside(swift_dir, recon_cache)
    _keeper = TimeKeeper(record, _join(record, _held), partial(_peers_confirm, swift_dir))
    green.spawn(_keeper.run_forever)


def follow_peers(swift_dir: Path) -> None:
    """Makes this process date its writes by the other machines if they outvote its clock. Waits briefly for them."""
    peers = PeerTime(partial(_lead_over_peers, swift_dir))
    green.spawn(peers.run_forever)
    with suppress(green.TimedOut):
        peers.compared.wait(_FIRST_COMPARISON_S)


def stop() -> None:
    """Records the time from which the next start measures its gap."""
    if _keeper is not None:
        _keeper.check(asks_peers=False, is_last=True)


@contextmanager
def following(swift_dir: Path, recon_cache: Path) -> Iterator[None]:
    """Makes a single pass follow the machine's confirmed time. It leaves any confirmation to the servers."""
    with ExitStack() as held:
        _join(TimeRecord.beside(swift_dir, recon_cache), held)
        yield


def _join(record: TimeRecord, held: ExitStack) -> TimeAnchor:
    try:
        anchor, holder = record.join()
        held.callback(os.close, holder)
    except OSError, LockTimeout:  # The keeper's first check reports that.
        anchor = TimeAnchor.of_wall_clock()
    held.callback(confirmed_time.follow, None)
    confirmed_time.follow(anchor)
    if (now := confirmed_time.present()) and now.lead_s:
        _log.error(_JUMPED, now.lead_s)
    return anchor


def _drives(swift_dir: Path) -> list[ReplicaLocation]:
    devices = ReloadingRing(swift_dir / "container.ring.gz").current.devices
    return [ReplicaLocation(each) for each in devices if each is not None]


def _lead_over_peers(swift_dir: Path) -> float | None:
    try:
        drives = _drives(swift_dir)
        hosts = {each.replication_address[0] for each in drives}
        if len(hosts) == 1 and is_loopback(hosts.pop()):
            return 0.0
        with closing(direct_client(identity_of(load_cluster(swift_dir)), "clock")) as client:
            return lead_over_machines(client, drives, time.time)
    except ConfigError, DomainError, OSError:  # A node that is joining has no rings yet.
        return None


def _peers_confirm(swift_dir: Path) -> bool:
    try:
        with closing(direct_client(identity_of(load_cluster(swift_dir)), "clock")) as client:
            return is_confirmed_by_peers(client, _drives(swift_dir))
    except (ConfigError, DomainError, OSError) as error:
        _log.warning("cannot compare the clock with other machines: %s", error)
        return False
