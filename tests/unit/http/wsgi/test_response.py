"""http/wsgi/response.py: the responses and error texts for clients."""

import pytest

from objstore.http.wsgi.response import page


@pytest.mark.parametrize("status", [400, 409, 412, 416])
def test_what_is_wrong_with_a_request_is_one_line(status):
    answer = page(status, "the name\n 'a<b>' is no good")
    assert answer.body == b"the name 'a&lt;b&gt;' is no good"
    assert answer.headers["content-type"] == "text/html; charset=UTF-8"


@pytest.mark.parametrize(
    ("status", "explanation", "body"),
    [
        (409, "", b"<html><h1>Conflict</h1><p>Conflict</p></html>"),
        (404, "No <such> thing", b"<html><h1>Not Found</h1><p>No &lt;such&gt; thing</p></html>"),
    ],
)
def test_other_errors_are_a_small_page(status, explanation, body):
    assert page(status, explanation).body == body
