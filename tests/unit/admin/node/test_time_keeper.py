"""The confirmed time: its rules, its record, and what confirms it."""

import os
import time
from contextlib import ExitStack

import pytest

from objstore.admin.node import peer_time, time_keeper
from objstore.admin.node.peer_time import PeerTime
from objstore.admin.node.time_keeper import TimeKeeper
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.time_record import TimeRecord
from objstore.core.timestamp import Timestamp
from objstore.runtime import confirmed_time
from objstore.runtime.clock import SystemClock, UniqueTimestampClock
from objstore.runtime.confirmed_time import TimeAnchor, confirmed_s
from objstore.storage.reclaim import RECLAIM_AGE_S, retention_s

DAY_S, YEAR_S, NOW_S = 86_400, 365 * 86_400, 1_800_000_000


@pytest.mark.parametrize(("step_s", "lead_s"), [(0, 0), (60, 0), (-60, 0), (61, 61), (-61, -61), (YEAR_S, YEAR_S)])
def test_a_running_node_compares_with_the_boot_clock(step_s, lead_s):
    found = TimeAnchor(NOW_S, 5).advanced(TimeAnchor(NOW_S + YEAR_S + step_s, 5 + YEAR_S))
    assert (found.lead_s, found.confirmed().time_s) == (lead_s, NOW_S + YEAR_S + step_s)


@pytest.mark.parametrize(
    ("lead_s", "gap_s", "is_accepted"),
    [
        (0, 0, True),
        (0, 14 * DAY_S, True),
        (0, 14 * DAY_S + 1, False),
        (0, -3600, False),
        (DAY_S, DAY_S + 10, False),
        (DAY_S, 3600, True),
        (100, 50, True),
        (-DAY_S, -DAY_S + 10, False),
        (-DAY_S, 3600, True),
    ],
)
def test_a_restart_accepts_a_short_gap_but_no_earlier_jump(lead_s, gap_s, is_accepted):
    found = TimeAnchor(NOW_S, 900, lead_s).restarted(TimeAnchor(NOW_S + gap_s, 5))
    assert found == ((NOW_S + gap_s, 5, 0) if is_accepted else (NOW_S, 5, gap_s))


class Machine:
    """Its clocks advance only when a test sets them."""

    def __init__(self, record, held):
        self.record, self._held = record, held
        self.wall_s, self.boot_s, self.kernel_s, self.peers_agree = NOW_S, 5, None, False

    def start(self):
        anchor, holder = self.record.join()
        self._held.callback(os.close, holder)
        keeper = TimeKeeper(self.record, anchor, lambda: self.peers_agree)
        keeper.check()
        return keeper

    def stop(self):
        self._held.close()

    def wait(self, seconds):
        self.wall_s, self.boot_s = self.wall_s + seconds, self.boot_s + seconds


@pytest.fixture
def machine(tmp_path, monkeypatch):
    with ExitStack() as held:
        found = Machine(TimeRecord.of(ClusterDirectory(tmp_path)), held)
        monkeypatch.setattr(TimeAnchor, "of_wall_clock", lambda: TimeAnchor(found.wall_s, found.boot_s))
        monkeypatch.setattr(time_keeper, "synchronized_time_s", lambda: found.kernel_s)
        yield found
    confirmed_time.follow(None)


@pytest.mark.parametrize("means", ["kernel", "peers", "command", "correction"])
@pytest.mark.parametrize("step_s", [YEAR_S, -YEAR_S])
def test_a_suspension_ends_for_all_processes(machine, means, step_s):
    first, second = machine.start(), machine.start()
    machine.wall_s += step_s
    machine.kernel_s = NOW_S
    assert confirmed_time.is_suspended() and confirmed_s(NOW_S + YEAR_S) == NOW_S
    first.check()
    assert machine.record.read().lead_s == step_s

    machine.wait(10)
    if means == "kernel":
        machine.kernel_s = machine.wall_s
    elif means == "peers":
        machine.peers_agree = True
    elif means == "command":
        assert machine.record.confirm().lead_s == step_s
    else:
        machine.wall_s -= step_s
    first.check()
    machine.kernel_s, machine.peers_agree = None, False
    second.check()
    assert not (confirmed_time.is_suspended() or machine.record.read().lead_s or first.anchor.lead_s)
    assert confirmed_s(machine.wall_s) == machine.wall_s


def test_a_process_that_starts_beside_others_accepts_no_gap(machine):
    machine.start()
    machine.wall_s += DAY_S
    assert machine.start().anchor.lead_s == DAY_S


def test_the_record_is_written_once_a_day_and_at_a_stop(machine):
    machine.wall_s -= NOW_S % DAY_S
    keeper, times = machine.start(), set()
    for _ in range(20 * 24 + 12):
        machine.wait(3600)
        keeper.check()
        times.add(machine.record.read().time_s)
    assert len(times) == 21
    keeper.check(is_last=True)
    machine.stop()
    machine.wall_s, machine.boot_s = machine.wall_s + 14 * DAY_S, 1
    assert not machine.start().anchor.lead_s


@pytest.mark.parametrize(
    "content", [b"", b"[]", b"{}", b"\xff", b'{"time_s": NaN, "boot_s": 1, "lead_s": 0, "boot": 1}']
)
def test_a_damaged_record_is_replaced(machine, content):
    machine.start()
    machine.stop()
    machine.record.path.write_bytes(content)
    assert machine.start().anchor == machine.record.read() == (NOW_S, 5, 0)


def test_writes_are_not_dated_back_and_deletions_do_not_age(machine, monkeypatch):
    monkeypatch.setattr(time, "time_ns", lambda: machine.wall_s * 10**9)
    machine.start()
    machine.wall_s -= YEAR_S
    assert UniqueTimestampClock(SystemClock()).now().seconds == NOW_S
    machine.wall_s += 2 * YEAR_S
    assert retention_s(RECLAIM_AGE_S, Timestamp.from_seconds(machine.wall_s), machine.wall_s) > YEAR_S


def test_writes_get_the_time_of_the_peers_until_the_clock_is_corrected(machine, monkeypatch):
    def dated_s():
        peers.check()
        return round(UniqueTimestampClock(SystemClock()).now().seconds)

    monkeypatch.setattr(confirmed_time, "of_peers", None)
    monkeypatch.setattr(peer_time, "synchronized_time_s", lambda: machine.kernel_s)
    monkeypatch.setattr(time, "time_ns", lambda: machine.wall_s * 10**9)
    monkeypatch.setattr(time, "clock_gettime", lambda _: machine.boot_s)
    leads_s = [-DAY_S, None, 0, 30]
    peers = PeerTime(lambda: leads_s.pop(0))
    machine.wall_s -= DAY_S
    assert dated_s() == NOW_S
    machine.wait(10)
    assert dated_s() == NOW_S + 10
    machine.wall_s += DAY_S
    assert (dated_s(), dated_s(), confirmed_time.of_peers, leads_s) == (NOW_S + 10, NOW_S + 10, None, [30])
    machine.wall_s += 30
    assert dated_s() == NOW_S + 10
    machine.kernel_s = machine.wall_s
    assert dated_s() == NOW_S + 40


def test_a_missing_recon_cache_is_not_created(tmp_path):
    with pytest.raises(OSError):
        TimeRecord.beside(tmp_path, tmp_path / "recon").join()
    assert not (tmp_path / "recon").exists()
