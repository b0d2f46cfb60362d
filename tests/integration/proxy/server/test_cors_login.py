"""Login from a page's script: the proxy's cors_allow_origin applies to the responses of tempauth."""

import pytest

from objstore.proxy.middleware.auth.tempauth.filter import Tempauth
from objstore.proxy.middleware.auth.tempauth.settings import TempauthSettings
from objstore.proxy.middleware.auth.tempauth.throttle import LoginThrottle
from tests.support.pipeline import send
from tests.support.storage_nodes import StorageNodes

PAGE, OTHER = "http://page.example", "http://other.example"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1, replicas=1) as running:
        yield running


@pytest.fixture(scope="module")
def ask(nodes):
    """Sends a request of a page's script through a whole pipeline."""

    def sent(method, path="/auth/v1.0", origin=PAGE, allowed=PAGE, **headers):
        proxy = nodes.proxy(cors_allow_origin=allowed).app
        settings, _ = TempauthSettings.from_pairs({"user_test_tester": "testing .admin"})
        auth = Tempauth(proxy, settings, default_key=lambda: bytes(32), throttle=LoginThrottle(lambda _: None))
        headers = {"Origin": origin, **{name.replace("_", "-"): value for name, value in headers.items()}}
        return send(proxy.at_the_edge(auth), method, path, headers=headers)

    return sent


def test_a_script_gets_a_token_that_it_can_read(ask):
    answer = ask("GET", X_Auth_User="test:tester", X_Auth_Key="testing")
    assert answer.status == 200 and answer.headers["access-control-allow-origin"] == PAGE
    assert answer.headers["vary"] == "Origin"
    readable = answer.headers["access-control-expose-headers"].split(", ")
    assert {"x-auth-token", "x-storage-url", "x-auth-token-expires"} <= set(readable)


def test_a_script_hears_that_its_key_is_wrong(ask):
    answer = ask("GET", X_Auth_User="test:tester", X_Auth_Key="wrong")
    assert answer.status == 401 and answer.headers["access-control-allow-origin"] == PAGE


def test_the_preflight_of_a_login(ask):
    wanted = "x-auth-key, x-auth-user"
    answer = ask("OPTIONS", Access_Control_Request_Method="GET", Access_Control_Request_Headers=wanted)
    assert answer.status == 200 and answer.headers["access-control-allow-origin"] == PAGE
    assert answer.headers["access-control-allow-methods"] == "GET, OPTIONS"
    assert answer.headers["access-control-allow-headers"] == wanted


@pytest.mark.parametrize(("origin", "allowed"), [(OTHER, PAGE), (PAGE, "")])
def test_pages_of_other_origins_cannot_log_in(ask, origin, allowed):
    answer = ask("OPTIONS", origin=origin, allowed=allowed, Access_Control_Request_Method="GET")
    assert answer.status == 405 and "access-control-allow-origin" not in answer.headers
    answer = ask("GET", origin=origin, allowed=allowed, X_Auth_User="test:tester", X_Auth_Key="testing")
    assert answer.status == 200 and "access-control-allow-origin" not in answer.headers


def test_a_token_of_any_page_may_be_read_where_all_are_allowed(ask):
    answer = ask("GET", allowed="*", X_Auth_User="test:tester", X_Auth_Key="testing")
    assert answer.headers["access-control-allow-origin"] == "*" and "vary" not in answer.headers
