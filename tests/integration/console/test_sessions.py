"""Logins and logouts of the console, with the proxy of a stopped cluster in this process."""

import json
import time

import pytest

from objstore.admin.users.access_key_file import AccessKeyFile
from objstore.admin.users.operations import LocalUsers
from objstore.console.app import app_factory
from objstore.console.password_transport import password_transport
from objstore.http.server.gateways import GATEWAY_ADDRESS
from objstore.http.wsgi.environ import REMOTE_USER
from objstore.proxy.middleware.auth.tempauth.access_keys import KeyPair
from objstore.proxy.server.app import app_factory as proxy_factory
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.loader import load_filters
from objstore.runtime.disk.fs import Fs
from tests.support.console_login import login_headers
from tests.support.wsgi import call

ADMIN = "cluster:admin"


class Node:
    """The console and the proxy's authentication, as a start loads them."""

    def __init__(self, directory):
        def show_user(environ, start_response):
            start_response("200 OK" if environ.get(REMOTE_USER) else "401 Unauthorized", [])
            return []

        self.users = LocalUsers(directory, "test")
        self.console = app_factory({"swift_dir": str(directory.etc)}, cluster_directory=str(directory.root))
        auth = load_filters(read_ini(directory.proxy_conf), ["tempauth"], show_user)
        proxy = proxy_factory({"swift_dir": str(directory.etc)})
        proxy.take_access_keys([auth.access_keys])
        self.proxy = proxy.at_the_edge(auth)

    def challenge(self, user):
        return json.loads(
            call(self.console, "POST", "/api/v1/challenges", {}, json.dumps({"user": user}).encode()).body
        )

    def headers(self, user, key):
        found = self.challenge(user)
        return login_headers(found["challenge"], user, key, is_signed=found["is_access_key"])

    def token(self, headers):
        return call(self.proxy, "GET", "/auth/v1.0", headers).headers.get("x-auth-token")

    def statuses(self, token):
        """Returns the responses of the proxy and of the console's API."""
        asked = (self.proxy, "/v1/AUTH_cluster"), (self.console, "/api/v1/users")
        return [call(app, "GET", path, {"X-Auth-Token": token}).status for app, path in asked]

    def log_out(self, token):
        return call(self.console, "DELETE", "/api/v1/session", {"X-Auth-Token": token})


@pytest.fixture
def pair():
    return KeyPair.chosen("root:key", ADMIN, "a-long-secret-key")


@pytest.fixture
def node(directory, pair):
    AccessKeyFile.open(directory, Fs()).put(pair)
    return Node(directory)


def test_a_logout_ends_only_its_own_session_and_outlasts_a_restart(directory, node):
    key = node.users.key("cluster", "admin")
    first, second = (node.token(node.headers(ADMIN, key)) for _ in range(2))
    of_program = node.token({"X-Auth-User": ADMIN, "X-Auth-Key": key})
    assert node.statuses(first) == [200, 200]
    assert json.loads(node.log_out(first).body) == {"missed_nodes": []}
    for each in (node, Node(directory)):
        assert [each.statuses(token) for token in (first, f"{first}=", first[4:])] == [[401, 401]] * 3
        assert each.statuses(second) == each.statuses(of_program) == [200, 200]
    assert [node.log_out(token).status for token in (first, of_program, "")] == [200, 401, 401]


def test_an_access_key_logs_in_by_a_signature_that_is_useless_after_the_logout(node, pair):
    headers = node.headers(pair.id, pair.secret)
    assert pair.secret not in str(headers)
    token = node.token(headers)
    assert node.statuses(token) == [200, 200]
    node.log_out(token)
    assert node.statuses(node.token(headers)) == [401, 401]


def test_a_signature_needs_the_secret_and_a_current_challenge(node, pair, monkeypatch):
    valid = node.headers(pair.id, pair.secret)
    invalid = [
        node.headers(pair.id, "another secret"),
        node.headers("UNKNOWN", pair.secret),
        login_headers("invented", pair.id, pair.secret, is_signed=True),
        {**valid, "X-Auth-Challenge": node.challenge(pair.id)["challenge"]},
        {**valid, "X-Auth-Signature": "\xfc"},
    ]
    assert [node.token(headers) for headers in invalid] == [None] * len(invalid)
    later = time.time() + 301
    monkeypatch.setattr(time, "time", lambda: later)
    assert node.token(valid) is None


def test_a_name_with_a_colon_is_a_user_unless_the_operator_chose_it_for_a_key(node):
    assert [node.challenge(name)["is_access_key"] for name in ("root:key", ADMIN, "no:user")] == [True, False, False]


def test_no_session_is_accepted_while_the_logouts_are_unreadable(directory, node, pair):
    token = node.token(node.headers(pair.id, pair.secret))
    node.log_out(token)
    (directory.etc / "config.json").write_text("{")
    assert Node(directory).statuses(token) == [401, 401]
    assert node.log_out(token).status == 503


def test_logins_work_again_once_a_damaged_record_is_emptied(directory, pair, node):
    (directory.etc / "config.json").write_text("\n")
    restarted = Node(directory)
    assert restarted.statuses(restarted.token(restarted.headers(pair.id, pair.secret))) == [200, 200]


@pytest.mark.parametrize(
    ("environ", "transport"),
    [
        ({"HTTP_HOST": "nas:8090"}, None),
        ({"HTTP_HOST": "192.0.2.1:8090"}, None),
        ({"HTTP_HOST": "localhost.example.com"}, None),
        ({"HTTP_HOST": "nas", "HTTP_X_FORWARDED_PROTO": "https"}, None),
        ({"HTTP_HOST": "127.0.0.1:8090", "HTTP_X_FORWARDED_FOR": "192.0.2.1"}, None),
        ({"HTTP_HOST": "127.0.0.1:8090"}, "loopback"),
        ({"HTTP_HOST": "[::1]:8090"}, "loopback"),
        ({"HTTP_HOST": "localhost"}, "loopback"),
        ({"HTTP_HOST": "nas", "wsgi.url_scheme": "https"}, "https"),
        ({"HTTP_HOST": "nas", GATEWAY_ADDRESS: "192.0.2.2"}, "gateway"),
    ],
)
def test_the_connections_that_may_carry_a_password(environ, transport):
    assert password_transport({"wsgi.url_scheme": "http", **environ}) == transport
