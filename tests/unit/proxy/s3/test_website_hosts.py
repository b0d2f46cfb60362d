"""proxy/s3/website/hosts.py, and the domains of proxy/s3/settings.py."""

import pytest

from objstore.proxy.s3.settings import parse_domains
from objstore.proxy.s3.website.hosts import route_of_host

STORAGE, WEBSITES = ("localhost", "s3.example.org"), ("example.org", "www.example.org", "web.localhost")


@pytest.mark.parametrize(
    ("host", "bucket", "is_website"),
    [
        ("Blog.web.localhost:8080", "blog", True),
        ("a.b.example.org.", "a.b", True),
        ("example.org", "example.org", True),
        ("www.example.org", "www.example.org", True),
        ("s3.example.org", None, False),
        ("photos.s3.example.org", "photos", False),
        ("myweb.localhost", "myweb", False),
        ("otherexample.org", None, False),
        ("[::1]:8080", None, False),
        ("", None, False),
    ],
)
def test_longest_domain_decides(host, bucket, is_website):
    assert route_of_host(host, STORAGE, WEBSITES) == (bucket, is_website)


def test_domains_are_normalized():
    assert parse_domains(" *.Sites.Example.org., b.example\r\n") == ("sites.example.org", "b.example")


@pytest.mark.parametrize("text", ["https://a.example", "a.example:80", "127.0.0.1", "a..example", "%(here)s"])
def test_invalid_domain_is_refused(text):
    with pytest.raises(ValueError, match="expected a domain"):
        parse_domains(text)
