"""AssumeRole and AssumeRoleWithWebIdentity: who gets a session, what it allows, and when it ends."""

import time

import pytest
from cryptography.hazmat.primitives.asymmetric import ec

from objstore.proxy.s3.iam.openid import IdTokenRefused, OpenIdVerifier
from tests.support.clock import SimClock
from tests.support.iam import FORM, Iam, MockIssuer, Result, allow, deny, form, policy, trusting

WEB_IDENTITY = "sts:AssumeRoleWithWebIdentity"
ASSUMES = allow("sts:AssumeRole")
TRUST = {
    # The user's account, the user's statements, the principal in the trust policy, and the result.
    "own account, named": ("main", [], "user", 200),
    "own account, not named": ("main", [], "root", 403),
    "own account, with an identity policy": ("main", [ASSUMES], "root", 200),
    "own account, named and denied": ("main", [deny("sts:*")], "user", 403),
    "not trusted": ("main", [ASSUMES], "user/other", 403),
    "other account, named": ("alt", [], "user", 403),
    "other account, with an identity policy": ("alt", [ASSUMES], "root", 200),
}


@pytest.mark.long
@pytest.mark.parametrize(("account", "statements", "named", "status"), TRUST.values(), ids=TRUST)
def test_trust_and_identity_policies_decide_who_assumes_a_role(site, iam, bucket, account, statements, named, status):
    name, signer = Iam(site, f"{account}:owner").user(*statements)
    principal = f"arn:aws:iam::{account}:" + (f"user/{name}" if named == "user" else named)
    result = Iam(site, signer).sts("AssumeRole", RoleArn=iam.role(trusting({"AWS": principal}), allow("s3:Get*")))
    assert result.status == status
    assert status != 200 or site.s3(result.signer, "GET", f"/{bucket}/a").status == 200


def test_a_session_has_the_roles_permissions_and_not_the_callers(site, iam, bucket):
    condition = {"StringEquals": {"sts:ExternalId": "agreed"}}
    arn = iam.role(trusting({"AWS": "main"}, Condition=condition), allow(["s3:GetObject", "s3:ListBucket"]))
    assert iam.sts("AssumeRole", RoleArn=arn).code == "AccessDenied"
    assert iam.sts("AssumeRole", RoleArn=arn, ExternalId="agreed", DurationSeconds="7200").code == "ValidationError"
    narrow = policy(allow(["s3:GetObject", "s3:PutObject"]))
    session = iam.sts("AssumeRole", RoleArn=arn, RoleSessionName="nightly", ExternalId="agreed", Policy=narrow).signer
    targets = (("GET", f"/{bucket}/a"), ("PUT", f"/{bucket}/a"), ("GET", f"/{bucket}"))
    assert [site.s3(session, *each).status for each in targets] == [200, 403, 403]
    expected = arn.replace(":iam:", ":sts:").replace(":role/", ":assumed-role/") + "/nightly"
    assert Iam(site, session).sts("GetCallerIdentity")["Arn"] == expected
    assert Iam(site, session).sts("AssumeRole", RoleArn=arn, ExternalId="agreed").code == "AccessDenied"


def test_a_bucket_policy_can_name_a_role(site, iam):
    arn, bucket = iam.role(trusting({"AWS": "main"})), site.bucket()
    document = policy(allow("s3:PutObject", f"arn:aws:s3:::{bucket}/*", Principal={"AWS": arn}))
    assert site.s3("main:owner", "PUT", f"/{bucket}?policy", document.encode()).status == 204
    assert site.s3(iam.sts("AssumeRole", RoleArn=arn).signer, "PUT", f"/{bucket}/a").status == 200
    assert site.s3(iam.user(name=arn.rpartition("/")[2])[1], "PUT", f"/{bucket}/a").status == 403


def test_a_session_ends_with_its_key_and_with_its_role(site, iam):
    (name, signer), trust = iam.user(ASSUMES), trusting({"AWS": "main"})
    arn = iam.role(trust)
    of_user, of_owner = (Iam(site, each.sts("AssumeRole", RoleArn=arn).signer) for each in (Iam(site, signer), iam))
    iam("DeleteAccessKey", UserName=name, AccessKeyId=signer.access)
    assert [each.sts("GetCallerIdentity").status for each in (of_user, of_owner)] == [403, 200]
    iam("DeleteRole", RoleName=arn.rpartition("/")[2])
    iam("CreateRole", RoleName=arn.rpartition("/")[2], AssumeRolePolicyDocument=trust)
    assert of_owner.sts("GetCallerIdentity").status == 403


def test_only_a_roles_session_is_a_token_of_the_swift_api(site, iam, bucket):
    def status(signer, secret="", method="GET"):
        token = f"STS_{secret or signer.secret}.{signer.token}"
        return site.request(method, f"/v1/AUTH_main/{bucket}/a", {"x-auth-token": token}).status

    session = iam.sts("AssumeRole", RoleArn=iam.role(trusting({"AWS": "main"}), allow("s3:GetObject"))).signer
    assert [status(session), status(session, method="DELETE"), status(session, "wrong")] == [200, 403, 401]
    assert status(iam.sts("GetSessionToken").signer) == 401
    manager = iam.sts("AssumeRole", RoleArn=iam.role(trusting({"AWS": "main"}), allow(["s3:Get*", "iam:List*"]))).signer
    for signer, expected in ((manager, 200), (session, 403)):
        token = {"x-auth-token": f"STS_{signer.secret}.{signer.token}"}
        assert site.request("GET", f"/v1/AUTH_main/{bucket}", token, query="s3=versioning").status == expected
        assert site.request("POST", "/v1/AUTH_main", token, form("ListUsers"), "iam").status == expected


# Web identities


@pytest.fixture(scope="module")
def provider(iam, issuer):
    return iam("CreateOpenIDConnectProvider", Url=issuer.url, ClientIDList__member__1="app")["OpenIDConnectProviderArn"]


@pytest.fixture(scope="module")
def web_role(iam, issuer, provider, bucket):
    condition = {"ForAnyValue:StringEquals": {f"{issuer.name}:groups": "staff"}}
    home = allow("s3:PutObject", f"arn:aws:s3:::{bucket}/${{{issuer.name}:sub}}/*")
    return iam.role(trusting({"Federated": provider}, WEB_IDENTITY, Condition=condition), home)


def assume(site, arn, token):
    body = form("AssumeRoleWithWebIdentity", "2011-06-15", RoleArn=arn, RoleSessionName="web", WebIdentityToken=token)
    answer = site.s3(None, "POST", "/", body, content_type=FORM)
    return Result(answer.status, answer.body)


def test_a_token_gives_a_session_whose_policies_see_its_claims(site, issuer, web_role, bucket):
    result = assume(site, web_role, issuer.token(groups=["other", "staff"], aud=["other", "app"], Sub="bob") + "\n")
    assert (result["SubjectFromWebIdentityToken"], result["Audience"]) == ("ann", "app")
    assert site.s3(result.signer, "PUT", f"/{bucket}/ann/x").status == 200
    assert site.s3(result.signer, "PUT", f"/{bucket}/bob/x").status == 403


@pytest.mark.long
def test_the_authorized_party_is_the_audience_in_conditions(site, iam, issuer, provider, bucket):
    condition = {"StringEquals": {f"{issuer.name}:aud": "app", f"{issuer.name}:oaud": "account"}}
    of_client = allow("s3:PutObject", f"arn:aws:s3:::{bucket}/${{{issuer.name}:aud}}/*")
    role = iam.role(trusting({"Federated": provider}, WEB_IDENTITY, Condition=condition), of_client)
    result = assume(site, role, issuer.token(aud="account", azp="app"))
    assert result["Audience"] == "app"
    assert [site.s3(result.signer, "PUT", f"/{bucket}/{each}/x").status for each in ("app", "account")] == [200, 403]
    assert assume(site, role, issuer.token(aud="other", azp="app", oaud="account")).code == "AccessDenied"


def test_an_empty_claim_is_absent(site, iam, issuer, provider, bucket):
    claim = f"{issuer.name}:preferred_username"
    home = allow("s3:PutObject", f"arn:aws:s3:::{bucket}/home/${{{claim}}}*")
    role = iam.role(trusting({"Federated": provider}, WEB_IDENTITY), home)
    named = iam.role(trusting({"Federated": provider}, WEB_IDENTITY, Condition={"StringLike": {claim: "*"}}))
    for name, status in (("", 403), ("ann", 200)):
        token = issuer.token(preferred_username=name)
        assert site.s3(assume(site, role, token).signer, "PUT", f"/{bucket}/home/ann/x").status == status
        assert assume(site, named, token).status == status


def test_a_stored_trust_policy_with_a_void_deny_stays_in_force(site, iam, monkeypatch):
    statements = (allow("sts:AssumeRole"), deny("sts:AssumeRoles"))
    text = policy(
        *({"Effect": each["Effect"], "Action": each["Action"], "Principal": {"AWS": "main"}} for each in statements)
    )
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("objstore.proxy.authz.policy.identity_policy.check_effective", lambda *_: None)
        arn = iam.role(text)
    assert iam.sts("AssumeRole", RoleArn=arn).status == 200


BAD_TOKENS = {
    "not in the group": ({"groups": ["other"]}, "AccessDenied"),
    "another audience": ({"aud": "other"}, "InvalidIdentityToken"),
    "of another client": ({"aud": ["other", "app"], "azp": "other"}, "InvalidIdentityToken"),
    "of another client, only for ours": ({"azp": "other"}, "InvalidIdentityToken"),
    "with an empty party": ({"azp": ""}, "InvalidIdentityToken"),
    "with a list of parties": ({"azp": ["app"]}, "InvalidIdentityToken"),
    "with an audience that is no string": ({"aud": ["app", 5]}, "InvalidIdentityToken"),
    "expired": ({"exp": int(time.time()) - 3600}, "ExpiredTokenException"),
    "without an expiry": ({"exp": None}, "InvalidIdentityToken"),
    "not yet valid": ({"nbf": int(time.time()) + 36000}, "InvalidIdentityToken"),
    "without a subject": ({"sub": None}, "InvalidIdentityToken"),
    "with an empty subject": ({"sub": ""}, "InvalidIdentityToken"),
    "signed with another key": ({"key": ec.generate_private_key(ec.SECP256R1())}, "InvalidIdentityToken"),
    "not signed": ({"algorithm": "none"}, "InvalidIdentityToken"),
    "signed with a shared secret": ({"algorithm": "HS256", "key": "k" * 32}, "InvalidIdentityToken"),
}


@pytest.mark.parametrize(("changes", "code"), BAD_TOKENS.values(), ids=BAD_TOKENS)
def test_a_bad_token_is_refused(site, issuer, web_role, changes, code):
    assert assume(site, web_role, issuer.token(**{"groups": ["staff"], **changes})).code == code


@pytest.mark.parametrize("token", ["x", "a.b.c", "é.é.é", "e30.W10.", "x" * 30000], ids=lambda text: text[:8])
def test_text_that_is_no_token_causes_no_request_to_storage(nodes, site, web_role, token):
    seen = len(nodes.asked("object", "GET"))
    assert assume(site, web_role, token).code == "InvalidIdentityToken"
    assert len(nodes.asked("object", "GET")) == seen


def test_a_role_must_name_the_provider(site, iam, issuer, provider):
    assert assume(site, iam.role(trusting({"AWS": "*"}, "sts:*")), issuer.token()).code == "AccessDenied"
    assert assume(site, "arn:aws:iam::main:role/absent", issuer.token()).code == "AccessDenied"
    foreign = Iam(site, "alt:owner").role(trusting({"Federated": provider}, WEB_IDENTITY))
    assert assume(site, foreign, issuer.token()).code == "InvalidIdentityToken"


def test_no_other_address_than_the_configured_issuers_is_requested(site, issuer, web_role):
    with MockIssuer() as other:
        header = {"jku": f"{other.url}/keys", "x5u": f"{other.url}/keys"}
        for token in (other.token(groups=["staff"]), other.token(iss=issuer.url, header=header, groups=["staff"])):
            assert assume(site, web_role, token).code == "InvalidIdentityToken"
        assert other.requests == []


def test_keys_are_fetched_again_after_a_rotation_but_not_for_every_token():
    with MockIssuer() as issuer:
        clock = SimClock()
        verifier = OpenIdVerifier([issuer.url + "/"], None, clock)
        verifier.verify(issuer.token())
        issuer.keys["second"] = ec.generate_private_key(ec.SECP256R1())
        rotated = issuer.token(issuer.keys["second"], header={"kid": "second"})
        with pytest.raises(IdTokenRefused):
            verifier.verify(rotated)
        assert len(issuer.requests) == 2
        clock.advance(10)
        assert verifier.verify(rotated).claims["sub"] == "ann"
        issuer.is_down = True
        clock.advance(600)
        assert verifier.verify(rotated).claims["sub"] == "ann"
        clock.advance(3600)
        with pytest.raises(IdTokenRefused, match="could not be fetched"):
            verifier.verify(rotated)


@pytest.mark.parametrize("field", ["issuer", "jwks_uri"])
def test_a_discovery_document_cannot_name_another_issuer_or_plain_http_elsewhere(field):
    with MockIssuer() as issuer, MockIssuer() as other:
        issuer.discovery = {field: f"{other.url}/keys"}
        with pytest.raises(IdTokenRefused, match="could not be fetched"):
            OpenIdVerifier([issuer.url], None, SimClock()).verify(issuer.token())
        assert other.requests == []
