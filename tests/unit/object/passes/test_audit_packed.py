"""The object auditor on a packed policy: it reads the log in order, and finds every damaged record."""

import json
import random

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING, PassScope
from objstore.core.policy import PACKED_ENGINE, Policies, Policy
from objstore.object.passes.audit.daemon import ExtentAuditJob, ObjectAuditor
from objstore.object.passes.audit.settings import ObjectAuditorSettings
from objstore.runtime.disk.devices import Devices
from objstore.storage.packed import extents
from objstore.storage.packed.records import HEADER_BYTES
from tests.support.auditing import UNPACED, audit
from tests.support.clock import SimClock
from tests.support.objects import SECRETS, make_packed_engine, ts
from tests.support.packed import LARGE, NOW, address, body_of, is_stale, maintain, shrink_limits, store, volumes


class Seen(list):
    """A watcher that lists the names of the objects."""

    def start(self, audit_type):
        self.clear()

    def see(self, seen):
        self.append(seen.address.name.rpartition("/")[2])

    def end(self):
        pass


@pytest.fixture(autouse=True)
def small_extents(monkeypatch):
    monkeypatch.setattr(extents, "EXTENT_BITS", 9)


@pytest.fixture
def clock():
    return SimClock(NOW + 100)


@pytest.fixture
def engine(tmp_path, clock):
    return make_packed_engine(tmp_path, clock)


def make_auditor(root, clock, *watchers):
    settings, _ = ObjectAuditorSettings.from_pairs(UNPACED)
    policies = Policies([Policy(0, "gold", is_default=True, engine=PACKED_ENGINE)])
    devices = Devices(root, mount_check=False)
    return ObjectAuditor(settings, devices, policies, SECRETS, clock, watchers=watchers, part_power=lambda index: 0)


def test_files_are_read_beside_the_live_records_in_the_order_of_their_writes(tmp_path, clock, engine):
    for number in range(30):
        store(engine, number, b"x" * 40 * number)
    store(engine, 3, b"again", NOW + 1)
    store(engine, 4, LARGE, NOW + 1)
    engine.delete(address(5), ts(NOW + 1))
    engine.post(address(6), ts(NOW + 1), {"x-object-meta-a": "b"}, None)
    seen = Seen()
    counts, _ = audit(make_auditor(tmp_path, clock, seen))
    seen.remove("4")
    assert seen == [str(each) for each in (0, 1, 2, *range(6, 30), 3)]
    assert counts["passes"] == 29 and not counts.get("quarantined")


@pytest.mark.parametrize("seed", range(3))
def test_every_object_is_read_once_after_compaction(monkeypatch, tmp_path, clock, engine, seed):
    shrink_limits(monkeypatch)
    chance = random.Random(seed)
    names = [str(chance.randrange(25)) for _ in range(80)]
    for number, name in enumerate(names):
        store(engine, name, chance.randbytes(chance.randrange(700)), NOW + number)
    for _ in range(chance.randrange(4, 12)):
        engine.maintain("sda", 0)
    seen = Seen()
    for _ in range(2):
        audit(make_auditor(tmp_path, clock, seen))
        assert sorted(seen) == sorted(set(names))
        maintain(engine)


@pytest.mark.parametrize("victim", range(6))
@pytest.mark.parametrize("part", ["header", "metadata", "body"])
def test_a_damaged_record_is_quarantined_and_costs_no_other(monkeypatch, tmp_path, clock, engine, part, victim):
    shrink_limits(monkeypatch, volume_bytes=1 << 20)
    for number in range(7):  # The seventh merges the tail into the index.
        store(engine, number, b"%d" % number * 170)
    (volume,) = volumes(tmp_path)
    content = bytearray(volume.read_bytes())
    header_at = content.index(bytes.fromhex(address(victim).hash_hex)) - 32
    content[header_at + {"header": 35, "metadata": HEADER_BYTES + 25, "body": 240}[part]] ^= 1
    volume.write_bytes(content)
    counts, _ = audit(make_auditor(tmp_path, clock))
    assert (counts["quarantined"], counts["passes"]) == (1, 6)
    assert [number for number in range(7) if body_of(engine, number) is None] == [victim]
    assert not is_stale(tmp_path)


def test_a_body_that_does_not_match_its_etag_is_quarantined(tmp_path, clock, engine):
    store(engine, "wrong", b"hello", etag="0" * 32)
    assert audit(make_auditor(tmp_path, clock))[0]["quarantined"] == 1


def test_an_interrupted_audit_resumes_in_the_log(tmp_path, clock, engine):
    for number in range(20):
        store(engine, number, b"x" * 400)
    first, second = Seen(), Seen()
    auditor = make_auditor(tmp_path, clock, first)
    for job in [job for job in auditor.jobs(EVERYTHING) if isinstance(job, ExtentAuditJob)][:8]:
        clock.advance(61)
        auditor.run(job)
    audit(make_auditor(tmp_path, clock, second))
    assert first and first + second == [str(number) for number in range(20)]
    assert audit(make_auditor(tmp_path, clock))[0]["passes"] == 20


@pytest.mark.parametrize("state", [[], {"extent": "1"}, {"extent": -1}, {"extent": 1 << 60}])
def test_an_invalid_position_restarts_the_audit(tmp_path, clock, engine, state):
    store(engine, "a", b"hello")
    (tmp_path / "sda" / "objects" / "auditor_status_packed.json").write_text(json.dumps(state))
    assert audit(make_auditor(tmp_path, clock))[0]["passes"] == 1


def test_the_audit_of_one_partition_includes_its_packed_objects(tmp_path, clock, engine):
    store(engine, "a", b"hello")
    assert audit(make_auditor(tmp_path, clock), PassScope(partitions=frozenset({0})))[0]["passes"] == 1
