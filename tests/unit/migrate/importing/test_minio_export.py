"""MinIO's export of its identities, and the rewriting of its policies."""

import io
import json
import zipfile

import pytest

from objstore.client.errors import ClientError
from objstore.migrate.importing.identities.stores import parse_export
from objstore.proxy.authz.policy.minio_policies import bucket_policy, identity_policy
from tests.support.iam import allow, deny

SECRET = "a-secret-key"
S3 = "arn:aws:s3:::"
USERS = {"ann": {"secretKey": SECRET, "status": "enabled"}}


def archive(**given):
    names = ("users", "groups", "svcaccts", "user_mappings", "group_mappings", "stsuser_mappings")
    tables = {"policies": {"all": {"Statement": [allow("s3:*", f"{S3}*")]}}, **dict.fromkeys(names, {}), **given}
    with zipfile.ZipFile(data := io.BytesIO(), "w") as files:
        for name, table in tables.items():
            if table is not None:
                files.writestr(f"iam-assets/{name}.json", json.dumps(table))
    return data.getvalue()


def key(parent, expiration="1970-01-01T00:00:00Z", **claims):
    fields = {"parent": parent, "secretKey": SECRET, "status": "on", "expiration": expiration}
    return fields | {"claims": {"parent": parent, **claims}}


def test_external_identities_are_listed_and_never_become_keys_of_the_owner():
    keys = {"ldap": key("uid=bo", ldapUser="uid=bo"), "oidc": key("ann", sub="1"), "orphan": key("deleted")}
    keys |= {"expired": key("ann", "2001-01-01T00:00:00Z"), "of-root": key("root"), "of-ann": key("ann")}
    mapping = {"policy": "all,missing"}
    tables = {"stsuser_mappings": {"uid=bo": mapping}, "group_mappings": {"cn=staff": mapping}}
    found = parse_export(archive(users=USERS, svcaccts=keys, user_mappings={"ann": mapping}, **tables), "root", 2e9)
    assert [" ".join(each) for each in sorted(found.refused)] == [
        "group cn=staff", "service account ldap", "service account oidc", "service account orphan", "user uid=bo",
    ]  # fmt: skip
    assert {name: each.parent for name, each in found.service_accounts.items()} == {"of-root": "", "of-ann": "ann"}
    assert found.users["ann"].policies == ("all",) and "expired has expired" in found.notices[0]
    assert SECRET not in repr(found)


@pytest.mark.parametrize(
    "data",
    [
        b"",
        archive(users=USERS)[:-30],
        archive(users=None),
        archive(users=[SECRET]),
        archive(users={"ann": {"secretKey": 5, "status": SECRET}}),
        archive(users=USERS, svcaccts={"key": key("ann", SECRET)}),
        archive(policies={"odd": {"Statement": [SECRET]}}),
    ],
    ids=["empty", "truncated", "missing table", "list", "number", "expiry", "statement"],
)
def test_a_malformed_export_is_refused_without_quoting_it(data):
    with pytest.raises(ClientError, match=r"^the source's export of its identities has an unexpected format$"):
        parse_export(data, "root", 0)


@pytest.mark.parametrize(
    ("actions", "resource", "expected"),
    [
        ("s3:*", "b/*", (["s3:*"], ["b", "b/*"])),
        ("s3:*", "b/folder/*", (["s3:*"], ["b/folder/*"])),
        ("s3:PutObject", "b/*", (["s3:PutObject"], ["b/*"])),
        ("s3:GetObject", "b/*", (["s3:GetObject", "s3:GetObjectVersion"], ["b/*"])),
        ("s3:ListBucket", "b/*", (["s3:ListBucket", "s3:ListBucketVersions"], ["b", "b/*"])),
    ],
)
@pytest.mark.parametrize("effect", [allow, deny])
def test_a_statement_covers_what_it_covers_on_minio(effect, actions, resource, expected):
    rewritten = identity_policy({"Statement": effect(actions, S3 + resource)})
    (statement,) = rewritten["Statement"]
    assert (statement["Action"], [each.removeprefix(S3) for each in statement["Resource"]]) == expected
    assert identity_policy(rewritten) == rewritten


def test_a_bucket_policy_with_a_denial_applies_only_to_anonymous_requests():
    public, named = (allow("s3:GetObject", f"{S3}b/*", Principal={"AWS": [name]}) for name in ("*", "ann"))
    plain, left_out = bucket_policy({"Statement": [public, named]})
    assert plain["Statement"] == [public | {"Action": ["s3:GetObject"], "Resource": [f"{S3}b/*"]}] and left_out == [
        "ann"
    ]
    narrowed, _ = bucket_policy({"Statement": [public, public | {"Effect": "Deny"}]})
    anonymous = {"StringEquals": {"aws:PrincipalType": ["Anonymous"]}}
    assert [each["Condition"] for each in narrowed["Statement"]] == [anonymous, anonymous]
