"""The auditors verify all data in time and across restarts, and claim no more than they have verified.

Real auditors run under the real runner, on a clock that their pauses advance.
"""

import errno
import itertools
import json
import shutil
from hashlib import md5
from types import SimpleNamespace

import pytest

from objstore.backend.daemon import runner
from objstore.backend.daemon.audit_record import DAY_S, FILE_NAME, verification_of
from objstore.backend.daemon.database_auditor import ContainerAuditorSettings, DatabaseAuditor
from objstore.backend.daemon.pass_ import EVERYTHING, PassReport, PassScope
from objstore.backend.daemon.runner import Runner, Schedule
from objstore.object.passes.audit import daemon
from objstore.object.passes.audit.settings import ObjectAuditorSettings
from objstore.runtime import green
from objstore.runtime.disk.devices import Devices
from objstore.storage.db.container.broker import KIND
from objstore.storage.db.database import Databases
from objstore.storage.packed import extents
from tests.support import packed
from tests.support.auditing import audit, make_auditor
from tests.support.clock import SimClock
from tests.support.databases import LOGGER, make_container
from tests.support.objects import make_address, make_disk_engine, make_packed_engine, put

GENERATED = {"cpu_percent": "0.02"}
DEFAULT_RATES = {"files_per_second": "20", "bytes_per_second": "10000000", "zero_byte_files_per_second": "50"}
COUNT = 40
HOUR_S = 3600


class Reads(list):
    """A watcher that lists the name and the time of every object that is read."""

    def __init__(self, clock):
        self.clock = clock

    def start(self, audit_type):
        pass

    def see(self, seen):
        self.append((seen.address.name, self.clock.seconds))

    def end(self):
        pass


@pytest.fixture
def clock(monkeypatch):
    found = SimClock(packed.NOW + 100)

    def wait_for_job(seconds):
        found.advance(HOUR_S / 2 if seconds == 1 else 0)
        green.sleep(0)

    monkeypatch.setattr(runner, "BRIEF_S", 0.0)
    monkeypatch.setattr(runner, "green", SimpleNamespace(**{**vars(green), "sleep": wait_for_job}))
    monkeypatch.setattr(daemon, "green", SimpleNamespace(sleep=found.advance))
    monkeypatch.setattr(extents, "EXTENT_BITS", 9)
    return found


def fill(root, clock, engine, count=COUNT):
    if engine == "files":
        store = make_disk_engine(root, clock)
        for number in range(count):
            put(store, make_address(f"/a/c/{number}", partition=str(number + 2)))
    else:
        store = make_packed_engine(root, clock)
        for number in range(count):
            packed.store(store, number, b"x" * 400)
    return store


def run(the_pass, settings, clock, *, passes=1, days=1000, job_cpu_s=100):
    """Runs a daemon until it has ended so many passes, or stops it after so many days. Returns the days that passed.

    At the generated limit, a job of 100 CPU-seconds is followed by a pause of six days.
    """
    started_s, ticks = clock.seconds, itertools.count(0, job_cpu_s)
    schedule = Schedule(0.0, cpu_percent=settings.cpu_percent, is_cpu_limit_strict=settings.is_strict("cpu_percent"))
    ended = []

    class Observed:
        name, run = the_pass.name, staticmethod(the_pass.run)
        jobs, further_jobs = staticmethod(the_pass.jobs), staticmethod(getattr(the_pass, "further_jobs", tuple))

        def finished(self, report):
            ended.append(clock.seconds)
            if len(ended) == passes:
                green.spawn(daemon_runner.stop)
            return the_pass.finished(report)

    class Alarm:
        now = staticmethod(clock.now)

        def monotonic(self):
            daemon_runner._is_stopping |= clock.seconds - started_s >= days * DAY_S
            return clock.monotonic()

    daemon_runner = Runner(Observed(), schedule, Alarm(), cpu_s=ticks.__next__)
    daemon_runner.run_forever()
    return (ended[-1] - started_s) / DAY_S


def audit_objects(root, clock, engine, reads, settings=GENERATED, **limits):
    values = DEFAULT_RATES | settings
    auditor = make_auditor(root, clock, watchers=[reads], power=0 if engine == "packed" else None, **values)
    return run(auditor, ObjectAuditorSettings.from_pairs(values)[0], clock, **limits)


def age_days(root, clock, drive="sda"):
    age_s = verification_of(root / drive, clock.seconds).age_s
    return None if age_s is None else age_s / DAY_S


@pytest.mark.parametrize("engine", ["files", "packed"])
class TestSchedule:
    def test_a_large_store_is_read_evenly_and_never_gets_older_than_thirty_days(self, tmp_path, clock, engine):
        fill(tmp_path, clock, engine)
        reads, started_s = Reads(clock), clock.seconds
        assert 15 < audit_objects(tmp_path, clock, engine, reads, passes=2) < 27
        assert len(reads) == 2 * COUNT and 7 < age_days(tmp_path, clock) < 13.5
        by_day = [int((at - started_s) / DAY_S) for _, at in reads]
        assert max(map(by_day.count, by_day)) <= COUNT / 5

    def test_a_small_store_is_finished_at_once(self, tmp_path, clock, engine):
        fill(tmp_path, clock, engine, 5)
        assert audit_objects(tmp_path, clock, engine, Reads(clock), job_cpu_s=0.01) < 0.001
        assert age_days(tmp_path, clock) < 0.001

    @pytest.mark.parametrize("own", [{"cpu_percent": "0.03"}, {**GENERATED, "verify_days": "0"}], ids=str)
    def test_the_limit_of_an_operator_is_kept(self, tmp_path, clock, engine, own):
        fill(tmp_path, clock, engine)
        reads = Reads(clock)
        audit_objects(tmp_path, clock, engine, reads, own, days=31)
        found = verification_of(tmp_path / "sda", clock.seconds)
        assert len(reads) < COUNT / 2 and found.age_s is None
        assert found.left_s is None if "verify_days" in own else found.left_s < 0

    def test_a_daily_restart_repeats_nothing_and_delays_nothing(self, tmp_path, clock, engine):
        fill(tmp_path, clock, engine)
        reads, started_s = Reads(clock), clock.seconds
        for _ in range(14):
            if age_days(tmp_path, clock) is None:
                audit_objects(tmp_path, clock, engine, reads, days=1)
        assert len(reads) == len(dict(reads)) == COUNT
        assert age_days(tmp_path, clock) == pytest.approx((clock.seconds - started_s) / DAY_S)

    def test_a_scan_that_an_earlier_release_began_is_continued_but_does_not_count(self, tmp_path, clock, engine):
        fill(tmp_path, clock, engine)
        reads = Reads(clock)
        audit_objects(tmp_path, clock, engine, reads, days=5)
        (tmp_path / "sda" / "objects" / FILE_NAME).unlink()
        days = audit_objects(tmp_path, clock, engine, reads)
        assert len(reads) == COUNT and age_days(tmp_path, clock) is None
        assert days + audit_objects(tmp_path, clock, engine, reads) < 30 and age_days(tmp_path, clock) is not None


@pytest.mark.parametrize(("rate", "is_in_time"), [("10000000", True), ("10000001", False)], ids=["default", "own"])
def test_only_the_default_limit_on_bytes_yields_to_a_few_large_objects(tmp_path, clock, rate, is_in_time):
    """At the limit, these objects take 0.6 s, and the period has 0.4 s."""
    store, body = make_disk_engine(tmp_path, clock), bytes(4_000_000)
    for number in range(3):
        put(store, make_address(f"/a/c/{number}", partition=str(number + 2)), body, etag=md5(body).hexdigest())
    started_s, settings = clock.seconds, {"verify_days": str(0.4 / DAY_S), "bytes_per_second": rate}
    assert audit(make_auditor(tmp_path, clock, **settings))[0]["passes"] == 3
    assert (clock.seconds - started_s < 0.2) is is_in_time


def test_objects_that_compaction_moves_during_a_cycle_are_read_too(monkeypatch, tmp_path, clock):
    packed.shrink_limits(monkeypatch)
    store, reads = fill(tmp_path, clock, "packed"), Reads(clock)
    for number in range(0, COUNT, 2):
        packed.store(store, number, b"again", packed.NOW + 1)
    auditor = make_auditor(tmp_path, clock, watchers=[reads], power=0)
    jobs = list(auditor.jobs(EVERYTHING))
    packed.maintain(store)
    for job in jobs:
        auditor.run(job)
    assert len(dict(reads)) < COUNT
    for job in auditor.further_jobs():
        auditor.run(job)
    assert len(dict(reads)) == COUNT


class TestClaims:
    @pytest.fixture(autouse=True)
    def filled(self, tmp_path, clock):
        fill(tmp_path, clock, "files", 3)

    def audit_with(self, root, clock, change, **options):
        """Calls change() in the middle of a pass."""
        auditor = make_auditor(root, clock, **options)
        first, *others = auditor.jobs(EVERYTHING)
        auditor.run(first)
        change(auditor)
        for job in others:
            auditor.run(job)
        auditor.finished(PassReport(0.0, 0.0, 0))

    def test_an_unreadable_object_leaves_the_earlier_verification_to_age(self, monkeypatch, tmp_path, clock):
        def fail(*_):
            raise OSError(errno.EIO, "Input/output error")

        audit(make_auditor(tmp_path, clock))
        clock.advance(20 * DAY_S)
        with monkeypatch.context() as patch:
            patch.setattr(daemon.ChecksumReader, "advance", fail)
            audit(make_auditor(tmp_path, clock))
        assert age_days(tmp_path, clock) == 20
        assert audit_objects(tmp_path, clock, "files", Reads(clock)) < 7

    def test_a_job_with_a_bug_does_not_hold_up_the_next_cycle(self, monkeypatch, tmp_path, clock):
        auditor = make_auditor(tmp_path, clock, zero_byte_files_per_second="0")
        first, *others = auditor.jobs(EVERYTHING)
        with monkeypatch.context() as patch, pytest.raises(ZeroDivisionError):
            patch.setattr(daemon.ChecksumReader, "advance", lambda _: 1 / 0)
            auditor.run(first)
        for job in others:
            auditor.run(job)
        auditor.finished(PassReport(0.0, 0.0, 0))
        assert age_days(tmp_path, clock) is None
        assert audit(auditor)[0]["passes"] == 3 and age_days(tmp_path, clock) == 0

    def test_a_drive_that_is_replaced_during_a_cycle_is_not_verified(self, tmp_path, clock):
        def replace(_):
            shutil.rmtree(tmp_path / "sda" / "objects")
            fill(tmp_path, clock, "files", 3)

        audit(make_auditor(tmp_path, clock))
        self.audit_with(tmp_path, clock, replace)
        assert age_days(tmp_path, clock) is None

    def test_a_cycle_does_not_count_if_the_partition_power_changes(self, tmp_path, clock):
        self.audit_with(tmp_path, clock, lambda auditor: setattr(auditor, "_part_power", lambda _: 1))
        assert age_days(tmp_path, clock) is None

    def test_an_audit_of_some_partitions_verifies_nothing(self, tmp_path, clock):
        audit(make_auditor(tmp_path, clock), PassScope(partitions=frozenset({2})))
        assert age_days(tmp_path, clock) is None

    def test_a_verification_by_a_clock_that_was_ahead_is_not_believed(self, tmp_path, clock):
        audit(make_auditor(tmp_path, SimClock(clock.seconds + 400 * DAY_S)))
        assert age_days(tmp_path, clock) is None
        audit(make_auditor(tmp_path, clock))
        assert age_days(tmp_path, clock) == 0

    @pytest.mark.parametrize(
        "change", [{"verified_s": "1"}, {"verified_s": float("nan")}, {"since_s": None}, {"finished": 1}, None], ids=str
    )
    def test_a_damaged_record_verifies_nothing_and_is_replaced(self, tmp_path, clock, change):
        audit(make_auditor(tmp_path, clock))
        path = tmp_path / "sda" / "objects" / FILE_NAME
        path.write_text(json.dumps(change and json.loads(path.read_text()) | change))
        assert age_days(tmp_path, clock) is None
        audit(make_auditor(tmp_path, clock))
        assert age_days(tmp_path, clock) == 0


def test_an_empty_drive_gets_no_job_and_no_file(tmp_path, clock):
    (tmp_path / "sda").mkdir()
    assert audit(make_auditor(tmp_path, clock))[0] == {}
    assert not list((tmp_path / "sda").iterdir()) and verification_of(tmp_path / "sda", clock.seconds) is None


def test_databases_are_audited_once_each_in_time_although_the_auditor_restarts_daily(tmp_path, clock):
    source = make_container(tmp_path).database.location
    for number in range(1, 20):
        name = f"{number:032x}"
        target = tmp_path / "sda1" / "containers" / str(number * 7 % 12) / name[-3:] / name
        target.mkdir(parents=True)
        shutil.copy(source.current(), target / f"{name}.db")
    audited, settings = [], ContainerAuditorSettings.from_pairs(GENERATED)[0]

    class Listing(DatabaseAuditor):
        def run(self, job):
            audited.append(job.key)
            return DatabaseAuditor.run(self, job)

    for _ in range(14):
        if age_days(tmp_path, clock, "sda1") is None:
            databases = Databases(KIND, LOGGER)
            run(Listing("x-auditor", databases, Devices(tmp_path, False), LOGGER, clock=clock), settings, clock, days=1)
    assert len(audited) == len(set(audited)) == 20 and 5 < age_days(tmp_path, clock, "sda1") < 14
