"""The rules of object lock, and the time by which a retention ends."""

from email.utils import formatdate

import pytest

from objstore.backend.peers.clocks import agreed_time
from objstore.core.errors import ClocksUnavailable
from objstore.core.object_lock import (
    COMPLIANCE,
    GOVERNANCE,
    DefaultRetention,
    LockChange,
    LockRefused,
    Retention,
    VersionLock,
    parse_date,
)
from objstore.ring.model import ReplicaLocation
from tests.support.rings import make_device

G, C = GOVERNANCE, COMPLIANCE


@pytest.mark.parametrize("retention", [None, Retention(G, 0), Retention(C, 1_893_456_000_123)])
@pytest.mark.parametrize("hold", ["", "ON", "OFF"])
def test_a_lock_is_loaded_as_it_was_stored(retention, hold):
    assert VersionLock.load(VersionLock(retention, hold).dump()) == VersionLock(retention, hold)


def test_a_lock_that_cannot_be_parsed_protects_its_version():
    assert VersionLock.load("FUTURE 1 -").objection(lambda: 9e9, bypasses=True)


@pytest.mark.parametrize(
    ("old", "new", "bypasses", "is_allowed"),
    [
        (None, (C, 20), False, True),
        ((C, 20), (C, 20), False, True),
        ((C, 20), (C, 30), False, True),
        ((C, 20), (C, 19), True, False),
        ((C, 20), (G, 30), True, False),
        ((C, 20), None, True, False),
        ((C, 10), (G, 11), False, True),
        ((G, 20), (G, 30), False, True),
        ((G, 20), (G, 19), False, False),
        ((G, 20), (C, 20), False, False),
        ((G, 20), (C, 20), True, True),
        ((G, 20), None, True, True),
    ],
)
def test_a_binding_retention_can_only_be_extended(old, new, bypasses, is_allowed):
    old, new = (each and Retention(each[0], each[1] * 1000) for each in (old, new))
    try:
        changed = LockChange(new).applied_to(VersionLock(old, "ON"), lambda: 10.0, bypasses=bypasses)
    except LockRefused:
        changed = None
    assert changed == (VersionLock(new, "ON") if is_allowed else None)


@pytest.mark.parametrize(
    ("start", "count", "unit", "end"),
    [
        ("2028-02-28T10:00:00Z", 2, "Days", "2028-03-01T10:00:00Z"),
        ("2027-06-01T10:00:00.5Z", 1, "Years", "2028-06-01T10:00:00.500Z"),
        ("2028-02-29T10:00:00Z", 1, "Years", "2029-03-01T10:00:00Z"),
    ],
)
def test_a_default_retention_counts_days_and_calendar_years(start, count, unit, end):
    assert DefaultRetention(C, count, unit).starting_at(parse_date(start) / 1000).until == end


@pytest.mark.parametrize("text", ["", "2030-13-01", "1969-12-31T00:00:00Z", "9999-12-31T23:59:59-01:00"])
def test_an_invalid_date_is_refused(text):
    with pytest.raises(ValueError):
        parse_date(text)


@pytest.mark.parametrize(
    ("machines", "clocks", "expected"),
    [
        ("123", [900, 10, 20], 20),
        ("123", [900, None, 20], 20),
        ("123", [900, None, None], None),
        ("112", [900, 900, 20], 20),
        ("112", [900, 900, None], None),
        ("111", [900, 10, 20], 20),
        ("1", [900], 900),
    ],
)
def test_the_time_needs_a_majority_of_the_replicas_and_of_their_machines(machines, clocks, expected):
    nodes = [ReplicaLocation(make_device(index, ip=f"192.0.2.{each}")) for index, each in enumerate(machines)]
    responses = {index: {"date": formatdate(each, usegmt=True)} for index, each in enumerate(clocks) if each}
    if expected is None:
        with pytest.raises(ClocksUnavailable):
            agreed_time(nodes, responses)
    else:
        assert agreed_time(nodes, responses) == expected
