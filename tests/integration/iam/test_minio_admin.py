"""MinIO's admin API: its paths, its input, and its effect on IAM. tests/clients compares it with MinIO."""

import json
import time

import pytest

from objstore.http.wsgi import capabilities
from objstore.proxy.s3.minio_admin.endpoint import with_advice
from tests.s3.signing import UNSIGNED, Signer, sha256
from tests.support.both_apis import HOST, Site
from tests.support.iam import OWNER, Iam, allow, new_name, policy, trusting
from tests.support.minio_admin import PREFIX, SECRET, Admin


@pytest.fixture(scope="module")
def admin(site):
    return Admin(site)


def test_no_admin_request_names_an_object_and_other_keys_of_the_bucket_minio_work(site):
    assert site.s3(OWNER, "PUT", "/minio").status == 200
    assert site.s3(OWNER, "PUT", "/minio?acl", x_amz_acl="public-read-write").status == 200
    for who in (OWNER, None):
        for path, status in (
            ("/minio/admin/v3/config", 501),
            ("/minio/admin/v3/", 501),
            ("/minio/admin/v3", 501),
            ("/minio/%61dmin/v3/info", 501),
            ("/minio/kms/v1/key/create", 501),
            ("/minio/admin/v4/add-user", 426),
            ("/minio/admin/v3/add-user", 400 if who else 403),
        ):
            answer = site.s3(who, "PUT", path, b"body")
            assert answer.status == status and json.loads(answer.body)["Message"], path
    assert site.s3(OWNER, "PUT", PREFIX + "heal", host="minio.localhost").status == 501
    keys = ["admin", "admin/notes.txt", "admin/v3.txt", "photo"]
    assert [site.s3(OWNER, "PUT", f"/minio/{key}", b"body").status for key in keys] == [200] * 4
    assert site.swift(OWNER, "GET", "/minio").body.decode().split() == keys


def test_the_status_line_of_a_refused_export_names_our_equivalent():
    lines = []
    for route, status in (("export-iam", "501 Not Implemented"), ("export-iam", "503 Busy"), ("heal", "501 No")):
        with_advice({"PATH_INFO": PREFIX + route}, lambda line, headers: lines.append(line))(status, [])
    assert lines[0].startswith("501 Not Implemented. Use: objstore import") and lines[1:] == ["503 Busy", "501 No"]


@pytest.mark.parametrize(
    ("route", "equivalent"),
    [("config", "objstore config set"), ("heal/b", "objstore status"), ("x", "objstore --help")],
)
def test_another_route_names_our_equivalent(admin, route, equivalent):
    error = json.loads(admin.attempt("PUT", route).body)
    assert error["Code"] == "NotImplemented" and equivalent in error["Message"]


def test_threat_cve_2020_11012_the_signature_covers_the_secret_the_query_and_the_body(site):
    assert Admin(site, Signer(OWNER, "wrong")).code("GET", "groups") == "SignatureDoesNotMatch"
    signer, target, body = Signer(OWNER, "secret"), PREFIX + "add-canned-policy", policy(allow("s3:*")).encode()
    for content, query in ((sha256(b"{}"), "name=a"), (UNSIGNED, "name=a"), (sha256(body), "name=b")):
        headers = signer.header("PUT", f"{target}?name=a", {"host": HOST}, content, time.time())
        assert site.request("PUT", target, {"host": HOST, **headers}, body, query).status == 403
    assert Admin(site).code("PUT", "add-canned-policy", body, name=["a", "b"]) == "XMinioAdminInvalidArgument"


def test_an_empty_region_is_accepted_where_regions_are_checked(nodes):
    assert Admin(Site(nodes.proxy(), check_region="yes")).code("GET", "groups") == ""


@pytest.mark.parametrize(
    ("route", "content", "query", "code"),
    [
        ("add-user", {"secretKey": "short"}, {"accessKey": "bad"}, "XMinioAdminInvalidSecretKey"),
        ("add-user", {"secretKey": "\ud800" * 8}, {"accessKey": "bad"}, "XMinioAdminInvalidSecretKey"),
        ("add-user", {"secretKey": 12345678}, {"accessKey": "bad"}, "XMinioAdminInvalidArgument"),
        ("add-user", {"secretKey": SECRET, "policy": "readwrite"}, {"accessKey": "bad"}, "NotImplemented"),
        ("add-user", {"secretKey": SECRET}, {"accessKey": "a,b"}, "XMinioAdminInvalidAccessKey"),
        ("add-user", {"secretKey": SECRET}, {"accessKey": "a" * 65}, "XMinioAdminInvalidAccessKey"),
        ("add-user", [], {"accessKey": "bad"}, "XMinioAdminConfigBadJSON"),
        ("add-user", b'{"secretKey": "not encrypted"}', {"accessKey": "bad"}, "XMinioAdminConfigBadJSON"),
        ("add-user", bytes(300_000), {"accessKey": "bad"}, "MaxMessageLengthExceeded"),
        ("add-canned-policy", b"[" * 20_000, {"name": "bad"}, "XMinioMalformedIAMPolicy"),
        ("add-canned-policy", policy(allow("s3:*")).encode(), {"name": "a,b"}, "XMinioAdminInvalidArgument"),
        ("update-group-members", {"group": "bad", "members": [1]}, {}, "XMinioAdminInvalidArgument"),
        ("update-group-members", {"group": "\ud800"}, {}, "XMinioAdminInvalidArgument"),
        ("add-service-account", {"expiration": "2001-01-01T00:00:00Z"}, {}, "XMinioAdminInvalidArgument"),
        ("add-service-account", {"expiration": "9999-12-31T23:59:59-23:00"}, {}, "XMinioAdminInvalidArgument"),
        ("add-service-account", {"expiration": "tomorrow"}, {}, "XMinioAdminInvalidArgument"),
        ("add-service-account", {"policy": {"Version": "2012-10-17"}}, {}, "XMinioMalformedIAMPolicy"),
        ("add-service-account", {"policy": "{}"}, {}, "XMinioAdminInvalidArgument"),
        ("set-bucket-quota", {"size": -1}, {"bucket": "bad"}, "XMinioAdminInvalidArgument"),
        ("set-bucket-quota", {"rate": 5}, {"bucket": "bad"}, "NotImplemented"),
        ("set-bucket-quota", {}, {"bucket": "bad/key"}, "NoSuchBucket"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_bad_input_is_refused(admin, route, content, query, code):
    assert admin.code("PUT", route, content, **query) == code


def test_a_chosen_key_works_wherever_an_iam_key_does(site, admin, iam, bucket):
    signer = admin.user("readonly")
    site.iam_keys[who := f"main:{signer.access}"] = signer
    url = signer.url("GET", f"/{bucket}/a", {"host": HOST}, 60, time.time())
    session = Iam(site, signer).sts("GetSessionToken").signer

    def statuses():
        by_key = [site.s3(each, "GET", f"/{bucket}/a") for each in (signer, session)]
        return [each.status for each in (*by_key, site.s3(None, "GET", url), site.swift(who, "GET", f"/{bucket}/a"))]

    assert statuses() == [200] * 4
    assert site.s3(signer, "PUT", f"/{bucket}/b").status == site.swift(who, "PUT", f"/{bucket}/b").status == 403
    admin("PUT", "set-user-status", accessKey=signer.access, status="disabled")
    assert statuses() == [403, 400, 403, 401]
    keys = iam("ListAccessKeys", UserName=signer.access)
    assert (keys["AccessKeyId"], keys["Status"]) == (signer.access, "Inactive")
    admin("PUT", "add-user", {"secretKey": "another secret"}, accessKey=signer.access)
    assert statuses() == [403, 400, 403, 401]
    assert site.s3(Signer(signer.access, "another secret"), "GET", f"/{bucket}/a").status == 200


def test_a_disabled_group_grants_nothing(site, admin, bucket):
    signer, group = admin.user(), new_name("group")
    admin("PUT", "update-group-members", {"group": group, "members": [signer.access]})
    admin.attach(group, "readonly", is_group=True)
    for status, expected in (("disabled", 403), ("enabled", 200)):
        admin("PUT", "set-group-status", group=group, status=status)
        assert site.s3(signer, "GET", f"/{bucket}/a").status == expected


def test_a_policy_replaces_the_built_in_one_of_its_name_in_its_own_account(site):
    admin = Admin(site, "alt:owner")
    signer = admin.user("writeonly")
    assert site.s3(signer, "GET", "/").status == 403
    admin("PUT", "add-canned-policy", policy(allow("s3:ListAllMyBuckets")).encode(), name="writeonly")
    assert site.s3(signer, "GET", "/").status == 200
    assert Admin(site)("GET", "info-canned-policy", name="writeonly")["Statement"][0]["Action"] == ["s3:PutObject"]


def test_a_quota_is_enforced_and_can_be_granted_for_one_bucket(site, admin, monkeypatch):
    monkeypatch.setattr(capabilities, "is_registered", "container_quotas".__eq__)
    own, other = site.bucket(), site.bucket()
    keeper = Admin(site, admin.user(admin.policy(allow("admin:SetBucketQuota", f"arn:aws:s3:::{own}"))))
    assert keeper.code("PUT", "set-bucket-quota", {"size": 5}, bucket=other) == "AccessDenied"
    assert Admin(site, "alt:owner").code("PUT", "set-bucket-quota", {"size": 5}, bucket=own) == "NoSuchBucket"
    for size, status in ((5, 400), (0, 200)):
        keeper("PUT", "set-bucket-quota", {"size": size, "quotatype": "hard"}, bucket=own)
        assert admin("GET", "get-bucket-quota", bucket=own)["size"] == size
        assert site.s3(OWNER, "PUT", f"/{own}/a", b"123456").status == status


def test_only_a_cluster_administrator_sees_the_drives(site, admin):
    assert [each["state"] for each in Admin(site, "main:root")("GET", "info")["servers"][0]["drives"]] == ["ok"]
    for other in (admin, Admin(site, admin.user("diagnostics"))):
        assert [(each["endpoint"], each["drives"]) for each in other("GET", "info")["servers"]] == [(HOST, [])]


def test_a_placeholder_arn_selects_the_implicit_role_and_a_misspelled_one_does_not(site, iam):
    name = iam.role(trusting({"AWS": "main"})).rpartition("/")[2]
    for arn, code in (
        ("arn:xxx:xxx:xxx:xxxx", ""),
        ("arn:minio:iam:::role/dummy", ""),
        ("arn:aws:iam::123456789012:role/anything", ""),
        (f"arn:aws:iam::123456789012:role/{name}", "AccessDenied"),
        (f"arn:asw:iam::main:role/{name}", "AccessDenied"),
        ("arn:aws:iam::main:role/absent", "AccessDenied"),
        ("arn:aws:iam::mian:role/absent", "AccessDenied"),
        ("arn:aws:iam::main:roles/absent", "AccessDenied"),
    ):
        assert iam.sts("AssumeRole", RoleArn=arn, RoleSessionName="any").code == code, arn


def test_policies_in_minios_grammar(site, iam):
    def code(*statements, **elements):
        text = json.dumps(json.loads(policy(*statements)) | elements)
        return iam.attempt("CreatePolicy", PolicyName=new_name(), PolicyDocument=text).code

    assert code({"Effect": "Allow", "Action": ["admin:*", "kms:*"]}, ID="x") == ""
    assert code({"Effect": "Deny", "Action": "admin:CreateUser", "Resource": []}) == ""
    assert code({"Effect": "Deny", "Action": "admin:CreateUsers"}) == "MalformedPolicyDocument"
    assert code({"Effect": "Allow", "Action": ["admin:*", "s3:*"]}) == "MalformedPolicyDocument"
    assert code({"Effect": "Allow", "NotAction": "admin:*"}) == "MalformedPolicyDocument"
    bucket = site.bucket()
    public = json.loads(policy(allow("s3:ListBucket", f"arn:aws:s3:::{bucket}", Principal="*"))) | {"ID": "x"}
    assert site.s3(OWNER, "PUT", f"/{bucket}?policy", json.dumps(public).encode()).status == 204
    assert site.s3(None, "GET", f"/{bucket}").status == 200


def test_data_usage_counts_the_objects_and_versions_of_the_callers_buckets(site, admin):
    plain, versioned = site.bucket(), site.bucket()
    for bucket in (plain, versioned):
        site.s3(OWNER, "PUT", f"/{bucket}/old", b"1")
    enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    site.s3(OWNER, "PUT", f"/{versioned}?versioning", enabled)
    for method, key in (("PUT", "new"), ("PUT", "new"), ("PUT", "gone"), ("DELETE", "gone")):
        site.s3(OWNER, method, f"/{versioned}/{key}", b"10 bytes.." if method == "PUT" else b"")
    usage = admin("GET", "datausageinfo")["bucketsUsageInfo"]
    assert usage[plain] == {"size": 1, "objectsCount": 1, "versionsCount": 0}
    assert usage[versioned] == {"size": 31, "objectsCount": 2, "versionsCount": 5}
    info = admin("GET", "info")
    assert (info["buckets"]["count"], info["objects"]["count"], info["versions"]["count"]) == (
        len(usage),
        *(sum(each[name] for each in usage.values()) for name in ("objectsCount", "versionsCount")),
    )
    assert plain not in Admin(site, "alt:owner")("GET", "datausageinfo")["bucketsUsageInfo"]
    assert Admin(site, Iam(site).user(allow("s3:*"))[1]).code("GET", "datausageinfo") == "AccessDenied"
