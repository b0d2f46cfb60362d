"""Usage from request records to the ledger and to Prometheus, its bound on names, and the stored sizes."""

import random
from datetime import date

import pytest

from objstore.admin.reports.stored_buckets import ContainerSize, buckets_of
from objstore.core.activity.record import RequestRecord
from objstore.core.usage import ANONYMOUS, DAYS_KEPT, OTHER, date_of, days_of
from objstore.proxy.middleware.monitoring.usage import UsageMeter
from objstore.runtime.telemetry import exposition
from objstore.storage.db.usage_ledger import UsageLedger

GET = RequestRecord(0, "", "s3", "GetObject", "AUTH_a", "b", user="a:u", status=200, sent_bytes=7, method="GET")


@pytest.fixture
def ledger(tmp_path):
    return UsageLedger(tmp_path / "cache" / "usage.db")


@pytest.fixture
def meter(ledger):
    return UsageMeter(ledger, 3, lambda: {"bucket": {"AUTH_a/b": (100, 2)}}, spawn=lambda _: None)


@pytest.mark.parametrize(
    "change",
    [
        {"status": 404},
        {"status": 403},
        {"account": ""},
        {"method": "OPTIONS"},
        {"api": "swift", "action": "BulkDelete"},
    ],
    ids=str,
)
def test_only_a_request_that_needed_its_bucket_gives_it_a_row(meter, ledger, change):
    meter.count([GET._replace(**change, user="")])
    meter.save()
    assert ledger.totals() == {"user": {ANONYMOUS: (1, 0, 0, 7)}}


def test_only_refused_scrapes_count(meter, ledger):
    scrape = GET._replace(api="other", action="GetMetrics", account="", bucket="", user="")
    meter.count([scrape, scrape, scrape._replace(status=401)])
    meter.save()
    assert ledger.totals() == {"user": {ANONYMOUS: (1, 0, 0, 7)}}


def test_failed_requests_count_for_a_known_bucket_and_names_stay_text_in_a_scrape(meter):
    meter.count([GET, GET._replace(user='a:"x"\n\udcff')])
    meter.save()
    meter.count([GET._replace(status=503, error="SlowDown", received_bytes=5)])
    lines = exposition.text(meter.families()).decode().splitlines()
    assert {
        'objstore_bucket_requests_total{bucket="AUTH_a/b"} 3.0',
        'objstore_bucket_throttled_total{bucket="AUTH_a/b"} 1.0',
        'objstore_bucket_stored_bytes{bucket="AUTH_a/b"} 100.0',
        'objstore_user_received_bytes_total{id="",user="a:u"} 5.0',
        'objstore_user_sent_bytes_total{id="",user="a:\\"x\\"\\n?"} 7.0',
    } <= set(lines)


def test_names_are_bounded_and_no_request_is_lost(ledger):
    chance, total = random.Random(1), 0
    for day in sorted(chance.choices(range(100, 106), k=25)):
        counts = {f"n{chance.randrange(12)}": (1, 0, 0, 0) for _ in range(3)}
        ledger.add(day, {"user": counts}, counts, 4)
        total += len(counts)
        assert len(ledger.totals()["user"].keys() - {OTHER}) <= 4
        assert len(ledger.between(day, day)["user"].keys() - {OTHER}) <= 4
    assert sum(row[0] for row in ledger.between(100, 106)["user"].values()) == total


def test_a_name_gives_way_only_after_its_day_and_old_days_are_dropped(ledger):
    for day, name in ((1, "old"), (1, "refused"), (2, "new"), (2 + DAYS_KEPT, "new")):
        ledger.add(day, {"user": {name: (1, 0, 0, 0)}}, {name}, 1)
    assert ledger.totals() == {"user": {OTHER: (1, 0, 0, 0), "new": (2, 0, 0, 0)}}
    assert ledger.between(0, 999) == {"user": {"new": (2, 0, 0, 0)}}


def test_a_damaged_ledger_is_set_aside(meter, ledger, tmp_path, caplog):
    (tmp_path / "cache").mkdir()
    (tmp_path / "cache" / "usage.db").write_bytes(b"damaged" * 1000)
    for _ in range(2):
        meter.count([GET])
        meter.save()
    assert ledger.totals()["user"] == {"a:u": (1, 0, 0, 7)} and "cannot save the usage" in caplog.text


@pytest.mark.parametrize(
    ("period", "first", "last"),
    [
        ("today", "03-10", "03-10"),
        ("7-days", "03-04", "03-10"),
        ("month", "03-01", "03-10"),
        ("last-month", "02-01", "02-29"),
    ],
)
def test_periods(period, first, last):
    today = (date(2028, 3, 10) - date_of(0)).days
    assert [date_of(day).isoformat() for day in days_of(period, today)] == [f"2028-{first}", f"2028-{last}"]


def test_a_bucket_counts_once_with_its_hidden_containers_and_an_outdated_replica_does_not():
    kept = ContainerSize("AUTH_a", "kept", "1", False, 10, 1, "a:u")
    gone = kept._replace(container="gone")
    replicas = [kept, kept, kept._replace(stored_bytes=99), gone, gone._replace(changed="2", is_deleted=True)]
    replicas += [kept._replace(container=f"\0versions\0{name}", creator="") for name in ("kept", "gone")]
    assert buckets_of([*replicas, kept._replace(container="old", creator="")]).sizes == {
        "class": {"STANDARD": (30,)},
        "bucket": {"AUTH_a/kept": (20, 1), "AUTH_a/old": (10, 1)},
        "user": {"a:u": (20, 1), "a": (10, 1)},
    }
