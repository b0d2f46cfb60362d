"""The trash of a bucket as a setting, and the permanent deletion of its contents."""

import json
import re
from collections.abc import Iterator, Mapping
from functools import partial
from itertools import dropwhile, groupby
from operator import itemgetter
from typing import Any

from objstore.client.account import Account
from objstore.client.errors import ClientError
from objstore.client.location import RemoteLocation
from objstore.client.transfer.workers import JobResult, JobStatus, TransferJob
from objstore.core.lifecycle.trash import DAYS_MAX, TRASH_DAYS
from objstore.core.version_names import is_deleted

_PERIOD = re.compile(r"([0-9]{1,6}) ?(d|days?|w|weeks?)?")


def parse_days(text: str) -> int | None:
    """Parses a period such as 7d or 2w, or `off`. Raises ValueError."""
    word = text.strip().lower()
    if word in ("off", "no", "none", "false"):
        return None
    found = _PERIOD.fullmatch("7d" if word in ("on", "yes", "true") else word)
    days = int(found[1]) * (7 if (found[2] or "d")[0] == "w" else 1) if found else 0
    if not 1 <= days <= DAYS_MAX:
        raise ValueError(f"expected off, or 1 to {DAYS_MAX} whole days such as 7d or 2w, not {text[:40]!r}")
    return days


def read_days(account: Account, bucket: str) -> int | None:
    return int((account.head(f"/{bucket}") or {}).get(TRASH_DAYS, "0")) or None


def write_days(account: Account, bucket: str, days: int | None) -> None:
    account.post(f"/{bucket}", {TRASH_DAYS: str(days or 0)})
    if read_days(account, bucket) != days:
        raise ClientError("this cluster has no trash")


def describe_days(days: int | None) -> str:
    return "off" if days is None else f"{days} day{'s' if days > 1 else ''}"


def emptying_jobs(account: Account, where: RemoteLocation) -> Iterator[TransferJob]:
    """Yields a job for each key that deletes its earlier versions, and its marker if it is deleted. Raises ClientError.

    A version that is newer than the latest one stays, because its upload may still be in progress.
    """

    def delete(path: str, rows: list[Mapping[str, Any]]) -> JobResult:
        for row in reversed(rows):  # If a version is protected, the marker that hides it stays.
            account.delete(path, {"version-id": row["version_id"]})
        return JobResult(JobStatus.COPIED, path, size_bytes=sum(row["bytes"] for row in rows))

    for name, group in groupby(_versions(account, where), itemgetter("name")):
        rows = list(dropwhile(lambda row: not row["is_latest"], group))
        rows = rows if rows and is_deleted(rows[0]["content_type"]) else rows[1:]
        if rows and where.covers(name):
            path = f"/{where.container}/{name}"
            yield TransferJob(path, "", 0, partial(delete, path, rows))


def _versions(account: Account, where: RemoteLocation) -> Iterator[Mapping[str, Any]]:
    query = {"versions": "", "format": "json", "prefix": where.name}
    while rows := json.loads(account.get(f"/{where.container}", query).body):
        yield from rows
        query |= {"marker": rows[-1]["name"], "version_marker": rows[-1]["version_id"]}
