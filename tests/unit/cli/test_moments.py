"""The past times that people type."""

import argparse
import time

import pytest

from objstore.cli.moments import described, parse_moment, past_time
from objstore.core.timestamp import Timestamp

NOON_UTC = 1_801_396_800  # 2027-01-31, which is 13:00 in the zone of these tests.


@pytest.fixture(autouse=True)
def zone():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "CET-1")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.parametrize(
    ("text", "hours_ago"),
    [
        ("now", 0), ("2h ago", 2), ("2h", 2), ("1h30m", 1.5), ("90 minutes ago", 1.5), ("1 Day ago", 24), ("2w", 336),
        ("2027-01-31", 13), ("2027-01-31 11:00", 2), ("2027-01-31T11:00:00Z", 1), ("2027-01-31 11:00 UTC", 1),
        ("2027-01-31T11:00:00-00:30", 0.5), ("9:00", 4), ("yesterday", 37), ("yesterday 18:00", 19),
        (f"{NOON_UTC - 3600}.00000", 1),
    ],
)  # fmt: skip
def test_a_time_is_understood(text, hours_ago):
    assert parse_moment(text, NOON_UTC).seconds == NOON_UTC - hours_ago * 3600


@pytest.mark.parametrize(
    "text", ["", "2", "2 months ago", "25:00", "31/01/2027", "999999999w", "1900-01-01", "2200-01-01"]
)
def test_an_unclear_or_future_time_is_refused(text):
    with pytest.raises(argparse.ArgumentTypeError):
        past_time(text)


def test_a_time_is_shown_in_both_zones():
    shown = described(Timestamp.from_seconds(NOON_UTC), NOON_UTC + 7200)
    assert shown == "2027-01-31 13:00:00 CET (2027-01-31 12:00:00 UTC, 2 h ago)"
