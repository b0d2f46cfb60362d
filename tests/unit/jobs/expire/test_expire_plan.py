"""Table tests of the expirer's decisions about queue entries and responses."""

import pytest

from objstore.core.wire.expiry_queue import ExpiryTask
from objstore.jobs.expire.plan import ExpiryResult, result_of_delete, result_of_head
from objstore.jobs.expire.settings import delays_of
from tests.support.objects import ts

WEEK = 604_800.0
TASK = ExpiryTask("1795318588-AUTH_a/c/o", ts(1795318588), "AUTH_a", "c", "o")
BEFORE, AFTER = "1795318000.00000", "1795318600.00000"


@pytest.mark.parametrize(
    "status, headers, verdict",
    [
        (200, {"x-delete-at": "1795318588", "x-backend-data-timestamp": BEFORE}, ExpiryResult.DELETE),
        (200, {"x-delete-at": "1795318588"}, ExpiryResult.DELETE),
        (200, {"x-delete-at": "1895318588", "x-backend-data-timestamp": BEFORE}, ExpiryResult.LATER),
        (200, {"x-backend-data-timestamp": BEFORE}, ExpiryResult.LATER),
        (200, {"x-backend-data-timestamp": AFTER}, ExpiryResult.DONE),
        (200, {"x-delete-at": "1895318588", "x-backend-data-timestamp": AFTER}, ExpiryResult.DONE),
        (404, {"x-backend-timestamp": TASK.at.internal}, ExpiryResult.DONE),
        (404, {"x-backend-timestamp": AFTER}, ExpiryResult.DONE),
        (404, {"x-backend-timestamp": BEFORE}, ExpiryResult.LATER),
        (404, {"x-backend-timestamp": "nonsense"}, ExpiryResult.LATER),
        (404, {}, ExpiryResult.LATER),
        (503, {}, ExpiryResult.FAILED),
        (500, {}, ExpiryResult.FAILED),
        (412, {}, ExpiryResult.FAILED),
    ],
)
def test_the_newest_replica_decides_whether_anything_is_deleted(status, headers, verdict):
    assert result_of_head(TASK, status, headers, 60, WEEK) is verdict


@pytest.mark.parametrize("status, headers", [(404, {}), (200, {"x-backend-data-timestamp": BEFORE})])
def test_an_entry_that_leads_nowhere_is_dropped_when_it_is_old(status, headers):
    assert result_of_head(TASK, status, headers, WEEK + 1, WEEK) is ExpiryResult.DROPPED


def test_an_asynchronous_delete_asks_for_no_expiry():
    task = ExpiryTask("e", ts(1795318588), "a", "c", "o", is_unconditional=True)
    assert result_of_head(task, 200, {"x-backend-data-timestamp": BEFORE}, 60, WEEK) is ExpiryResult.DELETE


@pytest.mark.parametrize(
    "status, age_s, verdict",
    [
        (204, 1, ExpiryResult.DONE), (200, 1, ExpiryResult.DONE), (409, 1, ExpiryResult.DONE),
        (404, 1, ExpiryResult.LATER), (412, 1, ExpiryResult.LATER),
        (404, WEEK + 1, ExpiryResult.DROPPED), (412, WEEK + 1, ExpiryResult.DROPPED),
        (503, WEEK + 1, ExpiryResult.FAILED), (401, 1, ExpiryResult.FAILED), (500, 1, ExpiryResult.FAILED),
    ],
)  # fmt: skip
def test_an_entry_goes_only_when_the_delete_is_confirmed(status, age_s, verdict):
    assert result_of_delete(status, age_s, WEEK) is verdict


def test_delays_are_read_with_names_quoted_as_in_urls():
    found, problems = delays_of({"delay_reaping_AUTH_a": "60", "delay_reaping_AUTH_%C3%A9/my%20c": "0.5"})
    assert found == {("AUTH_a", ""): 60.0, ("AUTH_é", "my c"): 0.5} and not problems


@pytest.mark.parametrize(
    "key, value", [("AUTH_a", "soon"), ("AUTH_a", "-1"), ("", "1"), ("AUTH_a/", "1"), ("a", "inf")]
)
def test_a_delay_that_makes_no_sense_is_a_problem(key, value):
    found, problems = delays_of({f"delay_reaping_{key}": value})
    assert not found and f"delay_reaping_{key}" in problems[0]
