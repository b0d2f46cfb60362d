"""vault_keymaster against scripted nodes: which failures are temporary, and where the token follows a redirect."""

import base64
import json
from contextlib import ExitStack

import pytest

from objstore.proxy.middleware.encryption.kmip import KeyUnavailable
from objstore.proxy.middleware.encryption.vault_keymaster import filter_factory, redirect_target
from objstore.runtime.config.errors import ConfigError
from tests.support.http_script import scripted_server

PATH = "/v1/transit/decrypt/objstore"
SECRET = json.dumps({"data": {"plaintext": base64.b64encode(bytes(32)).decode()}})


@pytest.fixture
def node():
    """Starts nodes that give one response to every decryption. Returns the URL of each and the requests that it got.

    lookup: The status for a token that looks itself up.
    """
    with ExitStack() as stack:

        def start(status, body="", location="", lookup=200):
            requests = []

            def play(peer, index):
                head = peer.read_until(b"\r\n\r\n")
                if head.startswith(b"GET /v1/auth/token/lookup-self ") and b"planted-token" in head:
                    return peer.send(f"HTTP/1.1 {lookup} X\r\nContent-Length: 0\r\n\r\n".encode())
                requests.append(head if head.endswith(b"}") else head + peer.read_until(b"}"))
                moved = f"Location: {location.replace('SELF', url)}\r\n" if location else ""
                head = f"HTTP/1.1 {status} X\r\n{moved}Connection: close\r\nContent-Length: {len(body)}"
                peer.send(f"{head}\r\n\r\n{body}".encode())

            server = stack.enter_context(scripted_server(play))
            url = f"http://{server.host}:{server.port}"
            return url, requests

        yield start


@pytest.fixture
def start(tmp_path):
    (tmp_path / "token").write_text("planted-token")
    settings = {"token_file": str(tmp_path / "token"), "key_id": "objstore:vault:v1:AAAA"}
    return lambda url, **more: filter_factory({}, **settings | more, url=url)


def failure(start, url, **more):
    with pytest.raises(ConfigError) as raised:
        start(url, **more)
    assert "planted" not in str(raised.value)
    return raised.value


@pytest.mark.parametrize(
    ("status", "body", "is_temporary"),
    [
        (503, '{"errors":["Vault is sealed"]}', True),
        (500, "", True),
        (502, "", True),
        (429, "", True),
        (412, "", True),
        (400, "", False),
        (404, "", False),
        (302, "", False),
        (200, "<html>", False),
    ],
)
def test_only_a_condition_that_can_pass_is_temporary(node, start, status, body, is_temporary):
    assert failure(start, node(status, body)[0]).is_temporary is is_temporary


@pytest.mark.parametrize("message", ["permission denied", "invalid token"])
@pytest.mark.parametrize(("lookup", "is_temporary"), [(403, True), (503, True), (200, False)])
def test_a_refusal_is_final_only_if_vault_confirms_the_token(node, start, message, lookup, is_temporary):
    url, _ = node(403, json.dumps({"errors": [message]}), lookup=lookup)
    assert failure(start, url).is_temporary is is_temporary


def test_an_unreachable_vault_is_temporary_but_wrong_settings_are_not(start, tmp_path):
    with scripted_server(
        lambda peer, index: peer.send(b"HTTP/1.1 400 X\r\n\r\n") or peer.read_until(b"never")
    ) as plain:
        url = f"http://127.0.0.1:{plain.port}"
        assert not failure(start, url.replace("http", "https")).is_temporary
    assert failure(start, url).is_temporary
    assert not failure(start, "http://127.0.0.1:port").is_temporary
    assert failure(start, url, token_file=str(tmp_path / "not-yet")).is_temporary
    assert not failure(start, url, token_file=str(tmp_path)).is_temporary


def test_a_standby_leads_to_the_active_node(node, start):
    active, requests = node(200, SECRET)
    start(node(307, location=active + PATH)[0])
    (request,) = requests
    assert request.startswith(f"POST {PATH} ".encode()) and b"planted-token" in request and b"vault:v1:AAAA" in request


def test_another_host_gets_no_token_without_tls(node, start):
    other, requests = node(200, SECRET)
    error = failure(start, node(307, location=other.replace("127.0.0.1", "localhost") + PATH)[0])
    assert "without TLS" in str(error) and not requests


def test_a_loop_of_redirects_ends(node, start):
    url, requests = node(307, location=f"SELF{PATH}")
    assert failure(start, url).is_temporary and len(requests) == 3


@pytest.mark.parametrize(
    ("origin", "location", "refusal"),
    [
        ("https://a:8200", f"https://b:8200{PATH}", ""),
        ("https://a:8200/prefix", f"https://b:8200{PATH}", ""),
        ("http://a:8200", f"https://b:8200{PATH}", ""),
        ("http://a:8200", f"http://a:8300{PATH}", ""),
        ("http://a:8200", f"http://b:8200{PATH}", "without TLS"),
        ("https://a:8200", f"http://a:8200{PATH}", "without TLS"),
        ("https://a:8200", "https://b:8200/login", "another operation"),
        ("https://a:8200", f"https://a@b:8200{PATH}", "unusable"),
        ("https://a:8200", "", "unusable"),
    ],
)
def test_the_redirects_that_are_followed(origin, location, refusal):
    if refusal:
        with pytest.raises(KeyUnavailable, match=refusal):
            redirect_target(origin + PATH, location)
    else:
        assert redirect_target(origin + PATH, location) == location
