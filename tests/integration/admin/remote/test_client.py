"""The console API client against servers that are not consoles, run another release or redirect."""

import json
import ssl
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from objstore import __version__
from objstore.admin.remote.client import ConsoleClient, ConsoleError
from objstore.admin.remote.errors import ConsoleRefusal, refusal_from_json, refusal_to_json
from objstore.admin.rings import UnknownNode
from objstore.admin.users.user_file import UserError
from objstore.client.connections import TlsTrust
from objstore.client.login import ExistingToken, PasswordV1
from objstore.cluster.rebalance.coordinator import VersionConflict
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.strict_json import Fields
from tests.support.certificates import make_authority


class Web:
    """answers: by path, (status, headers, JSON). asked: (path, token) of every request."""

    def __init__(self, answers):
        self.answers, self.asked = answers, []


@contextmanager
def serving(answers, pair=None):
    """pair: a file with certificate and key, for https."""
    web = Web(answers)

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            web.asked.append((self.path, self.headers["x-auth-token"]))
            status, headers, value = web.answers.get(self.path, (404, {}, {"error": "there is no such page"}))
            body = value if isinstance(value, bytes) else json.dumps(value).encode()
            self.send_response(status)
            for name, text in {**headers, "Content-Length": len(body)}.items():
                self.send_header(name, str(text))
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_GET

        def log_message(self, *_):
            pass

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    if pair is not None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pair)
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    web.address = f"{'http' if pair is None else 'https'}://127.0.0.1:{server.server_port}"
    try:
        yield web
    finally:
        server.shutdown()
        server.server_close()


def storage(version=__version__, endpoint="http://storage.invalid"):
    return 200, {}, {"endpoint": endpoint, "version": version, "logins": ["key"]}


def ask(web, login=lambda _: ExistingToken("http://s/v1/A", "t0ken"), trust=None):
    console = ConsoleClient(web.address, login, trust or TlsTrust())
    try:
        return console.request(Fields.plain, "GET", "users")
    finally:
        console.close()


def test_the_token_goes_to_the_console():
    with serving({"/api/v1/storage": storage(), "/api/v1/users": (200, {}, {"users": []})}) as web:
        assert ask(web) == {"users": []}
        assert web.asked == [("/api/v1/storage", None), ("/api/v1/users", "t0ken")]


def test_a_token_that_has_ended_is_replaced_once():
    with serving({"/api/v1/storage": storage(), "/api/v1/users": (200, {}, {})}) as web:
        tokens = iter(["old", "new", "newest"])
        console = ConsoleClient(web.address, lambda _: ExistingToken("http://s/v1/A", next(tokens)), TlsTrust())
        console.request(Fields.plain, "GET", "users")
        web.answers["/api/v1/users"] = 401, {}, {"error": "expected the token of a user in X-Auth-Token"}
        with pytest.raises(ConsoleError, match="expected the token"):
            console.request(Fields.plain, "GET", "users")
        console.close()
        assert [token for _, token in web.asked if token] == ["old", "old", "new"]


def test_a_certificate_is_checked_and_no_key_goes_to_a_place_without_one(tmp_path):
    authority = make_authority(tmp_path)
    pair = authority.issue("127.0.0.1")
    with serving({}) as plain, serving({"/api/v1/storage": storage(endpoint=plain.address)}, pair) as web:
        with pytest.raises(ConsoleError, match="CERTIFICATE_VERIFY_FAILED"):
            ask(web)
        trust = TlsTrust(str(authority.ca_file))
        with pytest.raises(ConsoleError, match="does not use TLS"):
            ask(web, lambda endpoint: PasswordV1(f"{endpoint}/auth/v1.0", "a:b", "k"), trust)
        assert plain.asked == []
        web.answers["/api/v1/users"] = 200, {}, {"users": []}
        assert ask(web, trust=trust) == {"users": []}


@pytest.mark.parametrize("status", [301, 302, 307, 308])
def test_no_redirect_takes_a_token_or_a_key_along(status):
    with serving({}) as other, serving({"/api/v1/storage": storage()}) as web:
        web.answers["/api/v1/users"] = status, {"Location": f"{other.address}/api/v1/users"}, b""
        with pytest.raises(ConsoleError, match=f"returned {status}"):
            ask(web)
        web.answers["/auth"] = status, {"Location": f"{other.address}/auth"}, b""
        with pytest.raises(ConsoleError, match=f"status {status}"):
            ask(web, lambda _: PasswordV1(f"{web.address}/auth", "a:b", "k"))
        assert other.asked == []


@pytest.mark.parametrize(
    "answer", [(404, {}, b"<html>"), (200, {}, {"version": 1}), (302, {"Location": "/x"}, b"")], ids=str
)
def test_an_address_that_is_no_console_is_said_before_anybody_logs_in(answer):
    with (
        serving({"/api/v1/storage": answer}) as web,
        pytest.raises(ConsoleError, match="not an objstore console") as said,
    ):
        ask(web, None)
    assert str(said.value).startswith(web.address)


@pytest.mark.parametrize("answer", [(404, {}, {"error": "there is no such page"}), (200, {}, b"other")], ids=str)
def test_another_release_is_named_when_it_answers_otherwise(answer):
    with serving({"/api/v1/storage": storage("0.0.9"), "/api/v1/users": answer}) as web:
        with pytest.raises(
            ConsoleError, match=f"the cluster runs objstore 0.0.9, but this command is version {__version__}"
        ):
            ask(web)


@pytest.mark.parametrize(
    "error",
    [
        VersionConflict(1, 2),
        ChangeRefused("no", "never"),
        UserError("no user a:b"),
        UnknownNode("n9: no node has that name"),
        ConsoleRefusal("else", 409),
    ],
    ids=lambda error: type(error).__name__,
)
def test_an_error_is_the_same_on_both_ends(error):
    found = refusal_from_json(Fields.parse(json.dumps(refusal_to_json(error)).encode(), "answer"), 409)
    assert (type(found), str(found), vars(found)) == (type(error), str(error), vars(error))
