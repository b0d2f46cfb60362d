"""Records, at a test, that MinIO behaves differently and why objstore does not follow it.

    @minio_differs("assert 200 == 400", "MinIO accepts the name. AWS's naming rules reserve this prefix.", cases="xn--")

A record changes nothing unless the suite runs against MinIO. There the test has to fail in the recorded way, and is
then reported as xfailed. It fails if it passes, or if it fails in another way, so that no record outlives its cause.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass

import pytest

MARK = "minio_differs"


@dataclass(frozen=True, slots=True)
class Difference:
    """observed: a regular expression that occurs in the test's failure against MinIO.
    decision: what MinIO does, and the reason for what the test expects.
    cases: a regular expression that occurs in the parameter ids that are meant; "" for all of them.
    is_racy: whether MinIO differs depends on the order of concurrent requests, so the test may also pass."""

    observed: str
    decision: str
    cases: str = ""
    is_racy: bool = False

    def covers(self, item: pytest.Item) -> bool:
        return re.search(self.cases, item.name.partition("[")[2].removesuffix("]")) is not None


def minio_differs(observed: str, decision: str, *, cases: str = "", is_racy: bool = False) -> pytest.MarkDecorator:
    return getattr(pytest.mark, MARK).with_args(Difference(observed, decision, cases, is_racy))


def difference_of(item: pytest.Item) -> Difference | None:
    """The record that is closest to the test, of those that cover this case."""
    return next((mark.args[0] for mark in item.iter_markers(MARK) if mark.args[0].covers(item)), None)


def unused(items: Iterable[pytest.Item]) -> list[str]:
    """The decisions of records that cover none of the cases of the tests that they stand at."""
    items = list(items)
    recorded = {mark.args[0] for item in items for mark in item.iter_markers(MARK)}
    return sorted(each.decision for each in recorded - {difference_of(item) for item in items})


def judge(difference: Difference, call: pytest.CallInfo[None], report: pytest.TestReport) -> None:
    """Turns the report about a test into a report about its record. A test that differs may leave behind what its
    fixtures cannot delete, so any failure of its teardown is expected too."""
    if report.failed and call.excinfo is not None:
        if report.when == "teardown" or re.search(difference.observed, call.excinfo.exconly()):
            report.outcome, report.wasxfail = "skipped", difference.decision
        else:
            report.sections.append(("MinIO differs, but not as recorded", repr(difference)))
    elif report.passed and report.when == "call" and not difference.is_racy:
        report.outcome = "failed"
        report.longrepr = f"MinIO now passes this test. Remove or narrow the record: {difference}"
