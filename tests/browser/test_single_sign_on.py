"""Login with OpenID Connect in a browser: with a mock for the failures, and with Glewlwyd as a real provider."""

import re
from contextlib import contextmanager

import pytest

from tests.browser.test_identities import bucket_policy, iam_of
from tests.support.cluster import Cluster, until
from tests.support.glewlwyd import CLIENT, running_glewlwyd
from tests.support.iam import MockIssuer, trusting

pytestmark = pytest.mark.long
BUTTON = "Log in with single sign-on"
SECRET = "planted-client-secret"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(
        tmp_path_factory.mktemp("sign-on") / "c", nodes=1, replicas=1, part_power=3, has_console=True
    ) as found:
        for name in ("team", "private"):
            found.request("PUT", f"/{name}")
        yield found


@contextmanager
def single_sign_on(cluster, issuer, role, settings=""):
    """Configures the cluster as the manual describes. Yields a function that sets the condition of the role's trust."""
    file, iam = cluster.directory.console_conf, iam_of(cluster, "admin:admin")
    before = file.read_text()
    added = f"openid_client_id = {CLIENT}\nopenid_roles = arn:aws:iam::admin:role/{role}\n{settings}\n"
    file.write_text(before.replace("[app:main]\n", f"[app:main]\n{added}"))
    cluster.configure("filter:s3api", "openid_issuers", issuer)
    cluster.reload()
    arn = iam("CreateOpenIDConnectProvider", Url=issuer, ClientIDList__member__1=CLIENT)["OpenIDConnectProviderArn"]

    def trust(claim="aud", value=CLIENT):
        condition = {"ForAnyValue:StringEquals": {f"{arn.partition('/')[2]}:{claim}": value}}
        return trusting({"Federated": arn}, "sts:AssumeRoleWithWebIdentity", Condition=condition)

    iam("CreateRole", RoleName=role, AssumeRolePolicyDocument=trust())
    iam("PutRolePolicy", RoleName=role, PolicyName="team", PolicyDocument=bucket_policy("team"))
    try:
        yield lambda *condition: iam("UpdateAssumeRolePolicy", RoleName=role, PolicyDocument=trust(*condition))
    finally:
        file.write_text(before)


@pytest.mark.parametrize("kind", ["public", "confidential"])
def test_a_user_of_glewlwyd_logs_in_and_has_the_roles_permissions(person, cluster, tmp_path, kind):
    secret, settings = "", "openid_scopes =\n"
    if kind == "confidential":
        secret = SECRET
        (tmp_path / "secret").write_text(f"{secret}\n")
        # In this case the pages also call the proxy directly, across origins.
        settings += f"openid_client_secret_file = {tmp_path / 'secret'}\nstorage_endpoint = {cluster.endpoint}"
    with (
        running_glewlwyd(tmp_path, f"{cluster.console_url}/", secret) as provider,
        single_sign_on(cluster, provider.url, kind, settings) as set_trust,
    ):
        person.opens(f"{cluster.console_url}/#/in/team")
        person.presses(BUTTON)
        person.types("Password", "password")
        person.presses("Continue")
        person.sees("New folder")
        assert person.driver.current_url == f"{cluster.console_url}/#/in/team"
        (tmp_path / kind).write_text("content")
        person.chooses([tmp_path / kind])
        until(lambda: cluster.request("GET", f"/team/{kind}")[2] == b"content", "the upload is stored")
        person.presses("Settings")
        person.sees("No policy")
        person.sees("Only the bucket's owners can see this setting.")
        person.goes_to("#/")
        person.reloads()
        until(lambda: person.names() == ["team"], "only the role's bucket is listed")
        person.goes_to("#/identities")
        person.sees("is not authorized to perform iam:ListUsers")
        person.goes_to("#/cluster")
        person.sees("Only a cluster administrator")
        token = person.runs("return JSON.parse(sessionStorage['objstore.session']).token")
        set_trust("sub", "somebody-else")
        person.goes_to("#/")
        person.sees("Your session has ended.")
        assert person.complaints() == []
    logs = cluster.logs() + cluster.output()
    assert f"role=arn:aws:iam::admin:role/{kind}" in logs
    assert not [each for each in (SECRET, token[4:24], token[-30:]) if each in logs]
    assert not re.search(r"eyJ[\w-]{10,}\.eyJ", logs)  # Any random text can have the first letters of a JWT.


def test_a_failed_login_names_its_cause(person, cluster):
    with MockIssuer() as issuer, single_sign_on(cluster, issuer.url, "staff") as set_trust:
        set_trust("groups", "staff")
        person.opens(f"{cluster.console_url}/?error=x&error_description=Call+this+number&state=forged")
        person.sees("This login was not started in this tab")
        assert "Call this number" not in person.page()
        for response, claims, message in (
            ({"error": "access_denied", "error_description": "<b>No</b>"}, {}, "(access_denied). <b>No</b>"),
            ({"state": "another"}, {"groups": ["staff"]}, "This login was not started in this tab"),
            ({}, {"groups": ["guests"], "email": "<i>ann</i>"}, "No role of this console allows <i>ann</i>."),
        ):
            issuer.response, issuer.claims = response, claims
            person.presses(BUTTON)
            person.sees(message)
            assert person.driver.current_url == f"{cluster.console_url}/"
        issuer.claims = {"groups": ["staff"], "preferred_username": "Änn"}
        person.presses(BUTTON)
        person.sees("Änn (staff)")
        assert "code-" not in cluster.logs() + cluster.output()
        assert person.complaints() == []


def test_a_role_with_full_access_manages_buckets_and_identities_but_not_the_cluster(person, cluster):
    iam = iam_of(cluster, "admin:admin")
    with MockIssuer() as issuer, single_sign_on(cluster, issuer.url, "admins"):
        iam("AttachRolePolicy", RoleName="admins", PolicyArn="arn:aws:iam::aws:policy/AdministratorAccess")
        person.opens(cluster.console_url)
        person.presses(BUTTON)
        person.presses("New bucket")
        person.types("Name", "created")
        person.ticks("Keep earlier versions of replaced and deleted objects")
        person.presses("Create")
        person.sees("Versioned")
        cluster.request("PUT", "/created/a", b"content")
        person.presses("Delete created")
        person.types("Type or paste its name to confirm", "created")
        person.presses("Delete")
        person.sees_no("created")
        person.follows("Users")
        person.presses("New user")
        person.types("Name", "colleague")
        person.ticks("All buckets of the account, with full access")
        person.presses("Create")
        person.sees("Keys of colleague")
        assert iam("GetUser", UserName="colleague")["UserName"] == "colleague"
        person.goes_to("#/cluster")
        person.sees("Only a cluster administrator")
        assert "Overview" not in person.page()
