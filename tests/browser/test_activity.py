"""Searching and following the records of requests in the console."""

import pytest

from tests.support.cluster import until


@pytest.mark.long
def test_requests_are_followed_and_searched_and_their_names_stay_text(person, cluster):
    person.opens(cluster.console_url)
    person.logs_in("cluster:admin", cluster.key("cluster:admin"))
    person.follows("Activity")
    person.sees("The audit log is off")

    def is_shown(name):
        cluster.request("GET", f"/absent/{name}")
        return f"absent/{name}" in person.runs("return document.querySelector('tbody').textContent")

    until(lambda: is_shown("<img src=x>"), "a new request appears", poll_s=0.5)
    until(lambda: is_shown("other"), "another request appears", poll_s=0.5)
    person.types("Search by key, user, address or request ID", "<IMG")
    person.sees_no("absent/other")
    person.sees("404 NotFound")
    assert person.runs("return document.querySelectorAll('tbody img').length") == 0
    person.runs("document.querySelector('tbody button').click()")
    person.sees("owns the account")
