"""http/server/gateways.py: which peers' forwarding headers are trusted, and how they are parsed."""

from ipaddress import ip_network

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from objstore.http.protocol.head import HeadError
from objstore.http.server.gateways import GATEWAY_ADDRESS, TrustedGateways, url_scheme
from tests.support.http import running_server

GATEWAYS = TrustedGateways(map(ip_network, ["10.0.0.0/24", "fd00::/64"]))
FOR, PROTO, FORWARDED = "HTTP_X_FORWARDED_FOR", "HTTP_X_FORWARDED_PROTO", "HTTP_FORWARDED"
CLIENT = "192.0.2.7"


def client_of(headers, peer="10.0.0.1", scheme="http"):
    environ = {"REMOTE_ADDR": peer, "wsgi.url_scheme": scheme, **headers}
    GATEWAYS.resolve(environ)
    return environ["REMOTE_ADDR"], environ["wsgi.url_scheme"]


@pytest.mark.parametrize(
    ("headers", "address", "scheme"),
    [
        ({}, "10.0.0.1", "http"),
        ({PROTO: "HTTPS"}, "10.0.0.1", "https"),
        ({FOR: CLIENT, PROTO: "https"}, CLIENT, "https"),
        ({FOR: CLIENT, PROTO: "https, http"}, CLIENT, "http"),
        ({FOR: f"198.51.100.1, {CLIENT}, 10.0.0.2"}, CLIENT, "http"),
        ({FOR: f"10.0.0.3,{CLIENT}"}, CLIENT, "http"),
        ({FOR: "10.0.0.3, 10.0.0.2"}, "10.0.0.3", "http"),
        ({FOR: f"{CLIENT}:4711"}, CLIENT, "http"),
        ({FOR: f"::ffff:{CLIENT}"}, CLIENT, "http"),
        ({FOR: "2001:DB8::1, [fd00::2]:80"}, "2001:db8::1", "http"),
        ({FOR: f"{CLIENT}, unknown"}, "", "http"),
        ({FOR: ""}, "", "http"),
        ({FOR: CLIENT + ", 10.0.0.2" * 15}, CLIENT, "http"),
        ({FOR: CLIENT + ", 10.0.0.2" * 16}, "", "http"),
        ({FORWARDED: f"for={CLIENT};proto=https"}, CLIENT, "https"),
        ({FORWARDED: 'For="[2001:db8::1]:4711"; Proto="https";host="a:1";'}, "2001:db8::1", "https"),
        ({FORWARDED: f"for={CLIENT};proto=https, for=10.0.0.2;proto=http"}, CLIENT, "https"),
        ({FORWARDED: f"for=10.0.0.3;proto=https, for={CLIENT}"}, CLIENT, "http"),
        ({FORWARDED: f'for="10.0.0.3, for={CLIENT}'}, CLIENT, "http"),
        ({FORWARDED: f'host="a;for=10.0.0.3";for={CLIENT}'}, CLIENT, "http"),
        ({FORWARDED: f'for={CLIENT};host="a,for=10.0.0.3;proto=https;x="'}, "", "http"),
        ({FORWARDED: f"for={CLIENT};for=10.0.0.3"}, "", "http"),
        ({FORWARDED: "for=_hidden;proto=https"}, "", "https"),
        ({FORWARDED: f"for={CLIENT};proto=https", FOR: CLIENT, PROTO: "https"}, CLIENT, "https"),
    ],
)
def test_a_trusted_gateway_names_the_client_and_no_other_peer_does(headers, address, scheme):
    assert client_of(headers) == (address, scheme)
    assert client_of(headers, peer="10.0.1.1") == ("10.0.1.1", "http")


@pytest.mark.parametrize("peer", ["::ffff:10.0.0.1", "fd00::1", "fd00::1%eth0"])
def test_a_gateway_is_recognized_on_an_ipv6_socket(peer):
    assert client_of({FOR: CLIENT}, peer) == (CLIENT, "http")


@pytest.mark.parametrize(("stated", "scheme"), [("http", "http"), ("gopher", "http"), ("", "https")])
def test_tls_to_the_gateway_counts_only_if_it_states_no_scheme(stated, scheme):
    assert client_of({FOR: CLIENT, PROTO: stated}, scheme="https") == (CLIENT, scheme)


@pytest.mark.parametrize(
    "headers",
    [
        {FOR: CLIENT, FORWARDED: "for=198.51.100.1"},
        {FOR: CLIENT, FORWARDED: f"for={CLIENT};proto=https"},
        {FORWARDED: f"for={CLIENT}", PROTO: "https"},
    ],
)
def test_headers_that_contradict_each_other_are_refused(headers):
    with pytest.raises(HeadError, match="contradicts"):
        client_of(headers)


@seed(1)
@given(st.lists(st.sampled_from([*',;="\\ []:', "for=", "proto=https", "https", "10.0.0.3", "::1"])).map("".join))
def test_nothing_that_the_client_writes_changes_what_the_gateway_appends(forged):
    assert client_of({FOR: f"{forged}, {CLIENT}", PROTO: f"{forged}, http"}) == (CLIENT, "http")
    assert client_of({FORWARDED: f"{forged}, for={CLIENT};proto=http"}) == (CLIENT, "http")
    assert url_scheme({FORWARDED: forged, "wsgi.url_scheme": "http"}) in ("http", "https")


@pytest.mark.parametrize(
    ("headers", "scheme"),
    [
        ({}, "http"),
        ({PROTO: "https"}, "https"),
        ({PROTO: "HTTPS, http"}, "https"),
        ({PROTO: "javascript"}, "http"),
        ({FORWARDED: "proto=https, proto=http"}, "https"),
    ],
)
def test_urls_follow_the_headers_of_any_peer(headers, scheme):
    assert url_scheme({"wsgi.url_scheme": "http", **headers}) == scheme


def echo(environ, start_response):
    start_response("200 OK", [])
    return [f"<{environ['REMOTE_ADDR']} {environ['wsgi.url_scheme']} {environ.get(GATEWAY_ADDRESS)}>".encode()]


LOOPBACK = TrustedGateways([ip_network("127.0.0.1")])
PLAIN = b"GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n"
PASSED_ON = b"GET / HTTP/1.1\r\nHost: h\r\nX-Forwarded-For: 192.0.2.7\r\nX-Forwarded-Proto: https\r\n\r\n"
PROXY_LINE = b"PROXY TCP4 198.51.100.1 192.0.2.1 4711 80\r\n"


def test_each_request_of_a_gateways_connection_has_its_own_client():
    with running_server(echo, gateways=LOOPBACK) as server:
        response = server.exchange(PASSED_ON + PLAIN)
    assert b"<192.0.2.7 https 127.0.0.1>" in response
    assert response.endswith(b"<127.0.0.1 http None>")


def test_a_client_that_a_proxy_line_names_is_no_gateway():
    with running_server(echo, gateways=LOOPBACK, requires_proxy_line=True) as server:
        assert server.exchange(PROXY_LINE + PASSED_ON + PLAIN).count(b"<198.51.100.1 http None>") == 2


def test_only_a_trusted_gateway_may_send_a_proxy_line():
    with running_server(echo, gateways=GATEWAYS, requires_proxy_line=True) as server:
        assert server.exchange(PROXY_LINE + PLAIN).startswith(b"HTTP/1.1 400")
