"""What users and buckets have used: the counters, the periods, and the bound on the number of names. It is pure."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import date, timedelta
from operator import add
from typing import NamedTuple

OTHER, ANONYMOUS = "(other)", "(anonymous)"
"""The sum of the names beyond the bound, and the user of requests without valid credentials. No real name looks so."""
CREATOR_SYSMETA = "x-container-sysmeta-objstore-creator"
"""The percent-encoded counted_name() of the user who created a bucket."""
CLASS = "class"
"""The kind of the rows with the stored bytes of each storage class."""
PERIODS = ("today", "7-days", "30-days", "month", "last-month")
DEFAULT_PERIOD = "30-days"
DAYS_KEPT = 62
_EPOCH = date(1970, 1, 1)


class UsageCounts(NamedTuple):
    """`throttled` counts those of the requests that a rate limit refused. The sizes are those of the bodies."""

    requests: int = 0
    throttled: int = 0
    received_bytes: int = 0
    sent_bytes: int = 0


class StoredSize(NamedTuple):
    """`stored_bytes` includes earlier versions and unfinished uploads, and counts one replica."""

    stored_bytes: int = 0
    objects: int = 0


def counted_name(user: str, user_id: str) -> str:
    """Returns the name under which a user is counted and limited. No user's name has a comma.

    user_id: What tells the user from removed ones of its name: a generation above 0, an ID of IAM, or "".
    """
    return f"{user},{user_id}" if user_id else user


def split_counted(name: str) -> tuple[str, str]:
    """Reverses counted_name()."""
    user, _, user_id = name.partition(",")
    return user, user_id


def day_of(time_s: float) -> int:
    """Returns the day in UTC, counted from 1970."""
    return int(time_s // 86400)


def date_of(day: int) -> date:
    return _EPOCH + timedelta(day)


def days_of(period: str, today: int) -> tuple[int, int]:
    """Returns the first and the last day of one of PERIODS."""
    first_of_month = today - date_of(today).day + 1
    if period == "last-month":
        return first_of_month - date_of(first_of_month - 1).day, first_of_month - 1
    return {"today": today, "7-days": today - 6, "30-days": today - 29, "month": first_of_month}[period], today


def summed(rows: Iterable[tuple[str, Sequence[int]]]) -> dict[str, tuple[int, ...]]:
    """Adds up the rows that have the same name."""
    found: dict[str, tuple[int, ...]] = {}
    for name, numbers in rows:
        found[name] = tuple(map(add, found[name], numbers, strict=False) if name in found else numbers)
    return found


def bounded(rows: Mapping[str, tuple[int, ...]], names_max: int) -> dict[str, tuple[int, ...]]:
    """Keeps the rows with the largest numbers, and adds the others to OTHER."""
    names = sorted(rows.keys() - {OTHER}, key=lambda name: (rows[name], name), reverse=True)
    beyond = set(names[names_max:])
    return summed((OTHER if name in beyond else name, numbers) for name, numbers in rows.items())
