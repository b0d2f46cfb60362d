"""The record of when the data in one directory of a drive was last verified. See doc/formats/objects.md.

    <drive>/<datadir>/auditor_status_cycle.json        datadir is accounts, containers or objects[-N]

The record lies beside the data, so a new, replaced or emptied drive has none. The auditors write it (audit_cycle.py),
and status and the metrics read it. All times are Unix times of the node's own clock, so only ages leave the node.
"""

import json
import os
import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import asdict, dataclass, fields
from pathlib import Path
from typing import NamedTuple

FILE_NAME = "auditor_status_cycle.json"
DAY_S = 86_400.0
VERIFY_DAYS = 30
"""The default of verify_days."""
CLOCK_TOLERANCE_S = 300.0
"""A record with a time further in the future shows that the clock is wrong now, or was wrong then."""
_BYTES_MAX = 4096
_TIME_MAX = 1e12
_DATADIR = re.compile(r"(account|container)s|(object)s(?:-[0-9]+)?")


@dataclass(frozen=True, slots=True)
class AuditRecord:
    """The content of the file. A cycle is one audit of all data in the directory, which may span many restarts.

    since_s: When an auditor first found the directory.
    period_s: The time within which all data is to be verified, or 0 if there is no such limit.
    verified_s: The start of the last cycle that verified everything, or None. All data was read or written since then.
    started_s: The start of the unfinished cycle that the remaining fields describe, or None.
    has_gaps: Whether the cycle has left any data unverified.
    layout: The partition power with which it began.
    finished: The names of the scans that it has finished.
    position: The last database that it has audited.
    """

    since_s: float
    period_s: float
    verified_s: float | None = None
    started_s: float | None = None
    has_gaps: bool = False
    layout: str = ""
    finished: tuple[str, ...] = ()
    position: str = ""

    @property
    def unverified_since_s(self) -> float:
        return self.since_s if self.verified_s is None else self.verified_s

    def encode(self) -> bytes:
        return json.dumps(asdict(self)).encode()


class Verification(NamedTuple):
    """The oldest verification in some directories.

    age_s: Its age, or None if some data has never been verified.
    left_s: The time until a verification is overdue, which is negative if one is, or None if there is no limit.
    """

    age_s: float | None
    left_s: float | None


def read_record(directory: str, now_s: float) -> AuditRecord | None:
    """Returns the record, or None if it is missing, damaged or from the future. Raises OSError."""
    try:
        with open(f"{directory}/{FILE_NAME}", "rb") as file:
            record = _parsed(file.read(_BYTES_MAX))
    except FileNotFoundError, NotADirectoryError, IsADirectoryError:
        return None
    if record is None or max(record.since_s, record.verified_s or 0, record.started_s or 0) > now_s + CLOCK_TOLERANCE_S:
        return None
    return record


def verification_of(drive: Path, now_s: float, kind: str = "", *, expects_records: bool = False) -> Verification | None:
    """Returns the oldest verification on a drive, or None if the drive has no data. Raises OSError.

    kind: account, container or object to consider only that data.
    expects_records: Whether a directory without a record becomes overdue too, counting from its last change. That shows
    an auditor that never runs, but also applies for the first moments after an upgrade.
    """
    found = []
    for name in os.listdir(drive):
        if (matched := _DATADIR.fullmatch(name)) and kind in ("", matched[1] or matched[2]):
            with suppress(FileNotFoundError):
                found.append(_of_directory(f"{drive}/{name}", now_s, expects_records))
    return oldest(found) if found else None


def oldest(found: Iterable[Verification]) -> Verification:
    """Combines at least one verification."""
    ages, lefts = zip(*found, strict=True)
    return Verification(None if None in ages else max(ages), min((s for s in lefts if s is not None), default=None))


def _of_directory(directory: str, now_s: float, expects_record: bool) -> Verification:
    record = read_record(directory, now_s)
    if record is None:
        unchanged_s = abs(now_s - os.stat(directory).st_mtime)
        return Verification(None, VERIFY_DAYS * DAY_S - unchanged_s if expects_record else None)
    age_s = max(0.0, now_s - record.unverified_since_s)
    return Verification(
        None if record.verified_s is None else age_s, record.period_s - age_s if record.period_s else None
    )


def _parsed(content: bytes) -> AuditRecord | None:
    try:
        values = json.loads(content)
        known = {field.name: values[field.name] for field in fields(AuditRecord)}
        record = AuditRecord(**{**known, "finished": tuple(known["finished"])})
    except ValueError, LookupError, TypeError, RecursionError:
        return None
    times = [record.since_s, record.period_s, *(s for s in (record.verified_s, record.started_s) if s is not None)]
    has_times = all(type(each) in (int, float) and 0 <= each < _TIME_MAX for each in times)
    has_texts = all(isinstance(each, str) for each in (record.layout, record.position, *record.finished))
    return record if has_times and has_texts and isinstance(record.has_gaps, bool) else None
