"""The console's side of a login with OpenID Connect, against a mock provider and a proxy in this process."""

import json
import logging
from types import SimpleNamespace
from urllib.parse import parse_qsl, urlsplit

import pytest

from objstore.console.app import app_factory
from objstore.console.openid import setup
from objstore.http.client.external import ServiceClient
from objstore.proxy.server.console_sessions import ConsoleSessions
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from tests.integration.iam.test_roles import WEB_IDENTITY, assume
from tests.support.console_login import login_headers
from tests.support.iam import FORM, Iam, allow, new_name, trusting
from tests.support.wsgi import call

PROXY = "http://127.0.0.1:8085"
ORIGIN = "https://console.example.com"
ROLE = "arn:aws:iam::alt:role/staff"


@pytest.fixture(scope="module")
def iam(site):
    return Iam(site, "alt:owner")


@pytest.fixture
def provider(iam, issuer):
    arn = iam("CreateOpenIDConnectProvider", Url=issuer.url, ClientIDList__member__1="app")["OpenIDConnectProviderArn"]
    yield arn
    iam.attempt("DeleteOpenIDConnectProvider", OpenIDConnectProviderArn=arn)
    issuer.claims, issuer.discovery, issuer.secret, issuer.is_down = {}, {}, None, False


@pytest.fixture
def role(iam, provider):
    return iam.role(trusting({"Federated": provider}, WEB_IDENTITY), allow("*"))


@pytest.fixture
def console(tmp_path, site, issuer, monkeypatch):
    """Returns a function that builds a console. Its requests to the proxy go to the in-process one."""

    class Client(ServiceClient):
        def request(self, method, url, headers=(), body=b"", **limits):
            if url == f"{PROXY}/":
                return site.s3(None, method, "/", body, content_type=FORM)
            return super().request(method, url, headers, body, **limits)

    monkeypatch.setattr(setup, "ServiceClient", Client)

    def build(roles=ROLE, issuers=issuer.url, **settings):
        (tmp_path / "proxy-server.conf").write_text(
            "[DEFAULT]\nbind_port = 8085\n[pipeline:main]\npipeline = s3api proxy-server\n"
            f"[filter:s3api]\nuse = egg:objstore#s3api\nopenid_issuers = {issuers}\n"
        )
        settings = {"openid_client_id": "app", "openid_roles": roles, **settings}
        return app_factory({"swift_dir": str(tmp_path)}, **settings)

    return build


def post(app, path, **fields):
    response = call(app, "POST", f"/api/v1/{path}", {}, json.dumps({"origin": ORIGIN, **fields}).encode())
    return SimpleNamespace(status=response.status, **json.loads(response.body))


def query_of(url):
    return dict(parse_qsl(urlsplit(url).query))


def log_in(app, issuer, **changes):
    begun = post(app, "openid-requests")
    code = query_of(issuer.authorize(begun.url))["code"]
    return post(app, "openid-logins", **{"code": code, "verifier": begun.verifier, **changes})


def test_a_user_gets_the_first_role_that_allows_the_user(console, iam, issuer, provider, role, site):
    condition = {"ForAnyValue:StringEquals": {f"{issuer.name}:groups": "admins"}}
    admins = iam.role(trusting({"Federated": provider}, WEB_IDENTITY, Condition=condition))
    app = console(f"{ROLE}, {admins},\n{role}")
    login = log_in(app, issuer)
    assert (login.user, login.role, login.path) == ("ann", role, "/v1/AUTH_alt")
    token = {"x-auth-token": login.token}
    assert site.request("PUT", f"{login.path}/{new_name()}", token).status == 201
    assert site.request("GET", "/v1/AUTH_main", token).status == 403
    assert call(app, "GET", "/api/v1/users", token).status == 401
    issuer.claims = {"groups": ["admins"], "email": "ann@example.com"}
    login = log_in(app, issuer)
    assert (login.user, login.role) == ("ann@example.com", admins)


def test_an_iam_key_logs_in_by_a_signature(iam, nodes, site):
    _, signer = iam.user(allow("*"))
    challenge = ConsoleSessions(load_cluster(nodes.directory)).new_challenge()
    login = site.request("GET", "/auth/v1.0", login_headers(challenge, signer.access, signer.secret, is_signed=True))
    token = login.headers["x-auth-token"]
    assert (
        token.startswith("CON_")
        and site.request("PUT", f"/v1/AUTH_alt/{new_name()}", {"x-auth-token": token}).status == 201
    )


@pytest.mark.long
def test_the_request_has_a_new_state_nonce_and_challenge_and_no_secret(console, issuer, provider):
    issuer.discovery = {"authorization_endpoint": f"{issuer.url}/authorize?tenant=a"}
    app = console(openid_scopes="openid groups")
    first, second = post(app, "openid-requests"), post(app, "openid-requests")
    query = query_of(first.url)
    assert {name: value for name, value in query.items() if query_of(second.url)[name] == value} == {
        "tenant": "a", "response_type": "code", "client_id": "app", "redirect_uri": f"{ORIGIN}/",
        "scope": "openid groups", "code_challenge_method": "S256",
    }  # fmt: skip
    assert query["state"] == first.state and first.verifier not in first.url
    for origin in ("", "javascript:alert(1)", f"{ORIGIN}/path?query", f"{ORIGIN}@example.org"):
        assert post(app, "openid-requests", origin=origin).status == 400


REFUSED = {
    # The claims of the ID token, the changes to the page's request, and the message.
    "another nonce": ({"nonce": "other"}, {}, "belongs to another login"),
    "no nonce": ({"nonce": None}, {}, "belongs to another login"),
    "another audience": ({"aud": "other"}, {}, "was not issued to the client app"),
    "another party": ({"aud": ["app", "other"], "azp": "other"}, {}, "was not issued to the client app"),
    "an untrusted audience": ({"aud": ["app", "other"]}, {}, "has the untrusted audience 'other'"),
    "an untrusted audience and our party": ({"aud": ["app", "other"], "azp": "app"}, {}, "untrusted audience"),
    "only our party": ({"aud": "account", "azp": "app"}, {}, "was not issued to the client app"),
    "another issuer": ({"iss": "https://other.example.com"}, {}, "is not in this cluster's openid_issuers"),
    "expired": ({"exp": 1}, {}, "has expired"),
    "unsigned": ({"algorithm": "none"}, {}, "must be signed"),
    "another verifier": ({}, {"verifier": "0" * 64}, "refused the login (invalid_grant)"),
    "unknown code": ({}, {"code": "code-used"}, "refused the login (invalid_grant)"),
}


@pytest.mark.long
@pytest.mark.parametrize(("claims", "changes", "message"), REFUSED.values(), ids=REFUSED)
def test_an_invalid_login_is_refused(console, issuer, role, caplog, claims, changes, message):
    caplog.set_level(logging.INFO)
    issuer.claims = claims
    login = log_in(console(role), issuer, **changes)
    assert login.status == 401 and message in login.error
    assert "code-" not in caplog.text and "eyJ" not in caplog.text


def test_a_token_may_list_the_audiences_that_the_operator_trusts(console, issuer, role):
    app = console(role, openid_trusted_audiences="project, api")
    issuer.claims = {"aud": ["project", "app"], "azp": "app", "preferred_username": ""}
    assert log_in(app, issuer).user == "ann"
    issuer.claims = {"aud": ["project", "app", "other"], "azp": "app"}
    assert "untrusted audience 'other'" in log_in(app, issuer).error


@pytest.mark.long
@pytest.mark.parametrize("method", ["client_secret_basic", "client_secret_post"])
def test_a_confidential_client_sends_its_secret(console, issuer, role, tmp_path, method):
    issuer.secret, issuer.discovery = "a+b:c%d", {"token_endpoint_auth_methods_supported": [method]}
    assert "check openid_client_id and openid_client_secret_file" in log_in(console(role), issuer).error
    (tmp_path / "secret").write_bytes(b"\xef\xbb\xbfa+b:c%d\r\n")
    assert log_in(console(role, openid_client_secret_file=str(tmp_path / "secret")), issuer).status == 200


@pytest.mark.long
def test_errors_of_the_setup_are_named(console, iam, issuer, provider, role):
    assert "lower openid_session_seconds" in log_in(console(role, openid_session_seconds="7200"), issuer).error
    iam("RemoveClientIDFromOpenIDConnectProvider", OpenIDConnectProviderArn=provider, ClientID="app")
    assert "not among the client IDs" in log_in(console(role), issuer).error
    for endpoint in ("javascript:alert(1)", "http://127.0.0.1:1/authorize", None):
        issuer.discovery = {"authorization_endpoint": endpoint}
        assert post(console(role), "openid-requests").status == 503
    issuer.discovery, issuer.is_down = {}, True
    assert f"The provider {issuer.url} is unavailable." in post(console(role), "openid-requests").error
    assert post(console("", openid_client_id=""), "openid-requests").status == 404


@pytest.mark.long
@pytest.mark.parametrize("removed", ["role", "trust", "provider", "client ID"])
def test_a_session_ends_with_its_role_and_its_trust(console, iam, issuer, provider, role, site, removed):
    login, name = log_in(console(role), issuer), role.rpartition("/")[2]
    of_program = Iam(site, assume(site, role, issuer.token()).signer)
    iam("DeleteRolePolicy", RoleName=name, PolicyName="own")
    indented = json.dumps(json.loads(trusting({"Federated": provider}, WEB_IDENTITY)), indent=2)
    iam("UpdateAssumeRolePolicy", RoleName=name, PolicyDocument=indented)
    assert site.request("GET", login.path, {"x-auth-token": login.token}).status == 403
    action, parameters = {
        "role": ("DeleteRole", {"RoleName": name}),
        "trust": ("UpdateAssumeRolePolicy", {"RoleName": name, "PolicyDocument": trusting({"AWS": "alt"})}),
        "provider": ("DeleteOpenIDConnectProvider", {"OpenIDConnectProviderArn": provider}),
        "client ID": (
            "RemoveClientIDFromOpenIDConnectProvider",
            {"OpenIDConnectProviderArn": provider, "ClientID": "app"},
        ),
    }[removed]
    iam(action, **parameters)
    assert site.request("GET", login.path, {"x-auth-token": login.token}).status == 401
    # As on AWS, a program's session outlasts a change of the trust.
    assert of_program.sts("GetCallerIdentity").status == (403 if removed == "role" else 200)


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"roles": ""}, "openid_roles.*at least one role"),
        ({"roles": "staff"}, "openid_roles.*arn:aws:iam::ACCOUNT:role/NAME"),
        ({"openid_client_id": ""}, "openid_client_id.*other openid settings are set"),
        ({"openid_client_id": '"app"'}, "without quotation marks"),
        ({"issuers": ""}, "openid_issuer.*it has none"),
        ({"issuers": "https://a.test, https://b.test"}, "it has https://a.test, https://b.test"),
        ({"openid_issuer": "https://a.test"}, "one of openid_issuers"),
        ({"openid_client_secret_file": "/nonexistent"}, "openid_client_secret_file.*No such file"),
        ({"openid_client_secret_file": "/dev/null"}, "the client secret on one line"),
    ],
)
def test_an_incomplete_configuration_is_refused(console, settings, message):
    with pytest.raises(ConfigError, match=message):
        console(**settings)
