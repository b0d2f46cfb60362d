"""Another client's change survives even if it arrives between a page's last read and its write."""

import json
from functools import partial

import pytest

from tests.browser.conftest import KEY
from tests.browser.test_identities import bucket_policy, iam_of
from tests.browser.test_object_lock import BYPASS, set_date
from tests.browser.test_stale_forms import edits, lifecycle
from tests.support.cluster import until
from tests.support.iam import deny, policy
from tests.support.importing import RETENTION, ok, put_setting

pytestmark = pytest.mark.long
STALE = "Somebody else has changed this"


@pytest.fixture(params=["plain", "versioned"])
def bucket(request, owner, ask):
    name = f"raced-{owner.number}"
    assert ask("PUT", f"/{name}", headers={"X-Versions-Enabled": "true"} if request.param != "plain" else {})[0] == 201
    return name


@pytest.mark.parametrize("last_request", ["^PUT ", "CompleteMultipartUpload"])
def test_an_upload_asks_before_it_replaces_an_object_that_is_newer_than_its_check(
    owner, s3, bucket, tmp_path, last_request
):
    (file := tmp_path / "o").write_bytes(b"from the browser")
    owner.goes_to(f"#/in/{bucket}")
    owner.sees("New folder")
    if last_request != "^PUT ":
        owner.changes_module("./sending.js", "SIZES", {"whole": 1})
    owner.holds(last_request)
    owner.chooses([file])
    with owner.before_the_held_request():
        s3.put(f"/{bucket}/o", b"from a client")
    owner.sees("Already exists.")
    assert s3.get(f"/{bucket}/o").body == b"from a client"
    owner.presses("Replace")
    owner.sees("1 of 1 file uploaded")
    assert s3.get(f"/{bucket}/o").body == b"from the browser" and b"<Upload>" not in s3.get(f"/{bucket}?uploads").body


def test_a_new_folder_does_not_empty_an_object_of_its_name(owner, s3, bucket):
    owner.goes_to(f"#/in/{bucket}")
    owner.presses("New folder")
    owner.types("Name", "inbox")
    owner.holds("^PUT ")
    owner.presses("Create")
    with owner.before_the_held_request():
        s3.put(f"/{bucket}/inbox/", b"content")
    owner.sees_no("Cancel")
    assert s3.get(f"/{bucket}/inbox/").body == b"content"


def test_an_expiry_does_not_give_a_new_object_the_metadata_of_the_old_one(owner, ask, s3, bucket):
    s3.put(f"/{bucket}/o", b"old", {"x-amz-meta-colour": "old"})
    owner.goes_to(f"#/in/{bucket}")
    owner.presses("o")
    owner.presses("Expire")
    owner.holds("^POST .*(objectExpiry|/o$)")
    owner.presses("Save")
    with owner.before_the_held_request():
        s3.put(f"/{bucket}/o", b"new", {"x-amz-meta-colour": "new"})
    headers = until(lambda: (found := ask("HEAD", f"/{bucket}/o")[1]).get("x-delete-at") and found, "it expires")
    assert headers["x-object-meta-colour"] == "new"


def test_the_tags_of_an_object_keep_another_clients_tag(owner, ask, s3, bucket):
    s3.put(f"/{bucket}/o", b"x")
    ask("POST", f"/{bucket}", b'{"old": "1"}', query="?tags-of=o")
    owner.goes_to(f"#/in/{bucket}")
    owner.presses("o")
    owner.presses("Tags")
    owner.types("Key", "own")
    owner.holds("^POST .*tags-of")
    owner.presses("Save")
    with owner.before_the_held_request():
        ask("POST", f"/{bucket}", b'{"old": "1", "other": "2"}', query="?tags-of=o")
    owner.sees_no("Add a tag")
    assert sorted(s3.get(f"/{bucket}/o?tagging").texts("TagSet/Tag/Key")) == ["other", "own"]


def test_a_change_of_permissions_restores_no_right(operator, cluster):
    name, root = f"admin:a-{operator.number}", cluster.directory.root
    cluster.add_user(name, KEY, ".admin", "old")
    operator.follows("Users")
    operator.types("Search by name or access key", name)
    operator.presses(name)
    operator.presses("Change permissions")
    operator.types("Other groups, for use in ACLs", "new")
    operator.holds("^PUT .*/users/")
    operator.presses("Change")
    with operator.before_the_held_request():
        assert cluster.objstore("user", "groups", root, name, "--group", "old")[0] == 0
    operator.sees("has changed meanwhile")
    operator.presses("Change")
    until(lambda: f"{name}  new\n" in cluster.objstore("user", "list", root)[1], "only the user's own edit is saved")


def trust(account):
    return policy({"Effect": "Allow", "Principal": {"AWS": account}, "Action": "sts:AssumeRole"})


@pytest.mark.parametrize("kind", ["inline", "managed", "Trust policy"])
def test_an_iam_document_is_not_overwritten(owner, cluster, user, kind):
    iam, role = iam_of(cluster, user), {"RoleName": "backup"}
    iam("CreateRole", **role, AssumeRolePolicyDocument=trust("first"))
    iam("PutRolePolicy", **role, PolicyName="inline", PolicyDocument=bucket_policy("first"))
    managed = {"PolicyArn": iam("CreatePolicy", PolicyName="managed", PolicyDocument=bucket_policy("first"))["Arn"]}
    iam("AttachRolePolicy", **role, **managed)
    document, action, parameters = {
        "inline": (bucket_policy, "PutRolePolicy", {**role, "PolicyName": "inline"}),
        "managed": (bucket_policy, "CreatePolicyVersion", {**managed, "SetAsDefault": "true"}),
        "Trust policy": (trust, "UpdateAssumeRolePolicy", role),
    }[kind]
    owner.goes_to("#/identities/roles")
    owner.presses("backup")
    owner.presses(f"Edit {kind}")
    owner.types("Policy", document("mine"))
    owner.holds(f"Action={action}&")
    owner.presses("Save")
    with owner.before_the_held_request():
        iam(action, **parameters, PolicyDocument=document("theirs"))
    owner.sees(STALE)
    stored = iam("GetRole", **role)["AssumeRolePolicyDocument"]
    stored += iam("GetRolePolicy", **role, PolicyName="inline")["PolicyDocument"]
    version = iam("GetPolicy", **managed)["DefaultVersionId"]
    stored += iam("GetPolicyVersion", **managed, VersionId=version)["Document"]
    assert "theirs" in stored and "mine" not in stored


def test_a_replication_target_does_not_admit_a_removed_account_again(operator, cluster, user):
    def request(action, **fields):
        method, body = ("POST", json.dumps(fields).encode()) if action else ("GET", b"")
        found = cluster.request(method, "", body, user="cluster:admin", query=f"?replication-targets={action}")
        assert found[0] == 200, found
        return json.loads(found[2])["targets"]

    request("add", name="raced", endpoint=cluster.endpoint, access_key=user, secret=KEY, accounts=["AUTH_a", "AUTH_b"])
    try:
        operator.follows("Replication")
        operator.presses("raced")
        operator.types("Accounts that may use it", "a, b, c")
        operator.holds("^POST .*replication-targets=set")
        operator.presses("Save")
        with operator.before_the_held_request():
            request("set", name="raced", accounts=["AUTH_a"])
        operator.sees("have changed meanwhile")
        operator.presses("Save")
        operator.sees_no("Change target")
        assert [each["accounts"] for each in request("")] == [["AUTH_a", "AUTH_c"]]
    finally:
        request("remove", name="raced")


def saves_too_late(person, pattern, other, button="Save"):
    """Lets another client write between the form's last read and its write, which must then be refused."""
    person.holds(pattern)
    person.presses(button)
    with person.before_the_held_request():
        other()
    person.sees(STALE)


@pytest.fixture
def locked(owner, s3):
    name = f"raced-{owner.number}"
    ok(s3.put(f"/{name}", headers={"x-amz-bucket-object-lock-enabled": "true"}))
    return name


def test_lifecycle_rules_keep_another_clients_rule(owner, s3, locked):
    put_setting(s3, f"/{locked}?lifecycle", lifecycle(a=1))
    edits(owner, locked, "lifecycle")
    owner.types("Expire objects after (days)", "2")
    saves_too_late(owner, "^POST .*s3=lifecycle", lambda: put_setting(s3, f"/{locked}?lifecycle", lifecycle(a=1, b=5)))
    owner.presses("Save")
    owner.sees_no("Lifecycle rules")
    assert s3.get(f"/{locked}?lifecycle").texts("Rule/Expiration/Days") == ["2", "5"]


def test_a_policy_is_not_overwritten(owner, s3, locked):
    theirs = policy(deny("s3:PutObject", f"arn:aws:s3:::{locked}/*", Principal="*"))
    edits(owner, locked, "policy")
    owner.chooses_option("Add an example statement", "Anyone may download")
    saves_too_late(owner, "^POST .*s3=policy", lambda: put_setting(s3, f"/{locked}?policy", theirs))
    assert json.loads(s3.get(f"/{locked}?policy").body) == json.loads(theirs)


def test_sharing_does_not_make_a_bucket_public_again(owner, ask, cluster, s3, locked):
    ok(s3.put(f"/{locked}/o", b"x"))
    ask("POST", f"/{locked}", headers={"X-Container-Read": ".r:*"})
    edits(owner, locked, "sharing")
    owner.types("Users with read access", "a:grün")
    saves_too_late(owner, "^POST ", lambda: ask("POST", f"/{locked}", headers={"X-Container-Read": "a:other"}))
    assert cluster.raw_request("GET", f"/{locked}/o")[0] == 403
    owner.presses("Save")
    owner.sees("Read: a:other, a:grün")
    owner.presses("Edit sharing")
    owner.types("Users with read access", "")
    owner.presses("Save")
    owner.sees("No users are listed")


def test_a_snapshot_schedule_keeps_another_clients_limit(owner, s3, locked):
    def schedule(count):
        ok(s3.put(f"/{locked}?snapshot-schedule&every=86400&keep={count}"))

    schedule(2)
    edits(owner, locked, "snapshots")
    owner.presses("Edit the schedule")
    owner.chooses_option("Create a snapshot", "Every week")
    saves_too_late(owner, "^POST .*snapshot-schedule", lambda: schedule(50))
    assert s3.get(f"/{locked}?snapshots").texts("Schedule/KeepCount") == ["50"]


@pytest.mark.parametrize("change", ["retention", "upload"])
def test_a_retention_replaces_only_the_one_that_was_shown(owner, s3, locked, change):
    version = ok(s3.put(f"/{locked}/o", b"x")).headers["x-amz-version-id"]
    target = f"/{locked}/o?retention&versionId={version}"
    put_setting(s3, target, RETENTION.format("GOVERNANCE", 2080))
    owner.goes_to(f"#/in/{locked}")
    owner.presses("o")
    owner.presses("Lock the current version")
    set_date(owner, "2070-05-06T07:08")
    owner.ticks(BYPASS)
    if change == "retention":
        extended = RETENTION.format("GOVERNANCE", 2090)
        saves_too_late(owner, "^POST .*s3=retention", lambda: put_setting(s3, target, extended))
        assert b">2090-" in s3.get(target).body
    else:
        ok(s3.put(f"/{locked}/o", b"successor"))
        owner.presses("Save")
        until(lambda: b">2070-" in s3.get(target).body, "the version has the retention")
        assert s3.get(f"/{locked}/o?retention").status == 404


@pytest.mark.parametrize("action", ["change", "unset"])
def test_a_cluster_setting_keeps_another_administrators_value(operator, cluster, action):
    root, name = cluster.directory.root, "swift-constraints.max_meta_count"
    assert cluster.objstore("config", "set", root, f"{name}=91")[0] == 0
    try:
        operator.follows("Configuration")
        operator.types("Search all settings", name)
        operator.presses(name if action == "change" else f"Unset {name}")
        other = partial(cluster.objstore, "config", "set", root, f"{name}=92")
        saves_too_late(operator, "^POST .*/settings", other, "Apply")
        assert cluster.objstore("config", "get", root, name)[1] == "92\n"
    finally:
        cluster.objstore("config", "unset", root, name)
