"""The headers that keep a stored object from running on the console's origin."""

import pytest

from objstore.console.forwarding import response_headers


@pytest.mark.parametrize(
    ("stored", "sent"),
    [
        ("image/png", "image/png"),
        ("application/json; charset=utf-8", "application/json; charset=utf-8"),
        ("image/svg+xml", "image/svg+xml"),
        ("image/png;,text/html", "image/png"),
        ("application/pdf,text/html", "application/octet-stream"),
        ("TEXT/HTML", "application/octet-stream"),
        ("text/javascript", "application/octet-stream"),
        ("text/css", "application/octet-stream"),
        ("", "application/octet-stream"),
    ],
)
def test_only_passive_types_are_kept_and_all_are_sandboxed(stored, sent):
    headers = dict(response_headers({"content-type": stored, "x-content-type-options": "none"}))
    assert (headers["content-type"], headers["x-content-type-options"]) == (sent, "nosniff")
    assert headers["content-security-policy"].startswith("sandbox allow-downloads; default-src 'none';")


@pytest.mark.parametrize("name", ["set-cookie", "refresh", "location", "service-worker-allowed", "transfer-encoding"])
def test_headers_that_affect_the_origin_are_dropped(name):
    assert name not in dict(response_headers({name: "x"}))
