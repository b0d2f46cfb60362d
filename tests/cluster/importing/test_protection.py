"""`objstore import` never weakens protection. Its source is another account of the cluster."""

import json

import pytest

from tests.support.cluster import until
from tests.support.iam import allow, deny, policy
from tests.support.importing import (
    HOLD,
    KEY,
    LIFECYCLE,
    NEW,
    OLD,
    READER,
    RETENTION,
    VERSIONING,
    Importer,
    faulty_source,
    lock_of,
    ok,
    put_setting,
    s3_client,
)

pytestmark = [pytest.mark.cluster, pytest.mark.long]
PUBLIC = {"x-amz-acl": "public-read"}
BYPASS = {"x-amz-bypass-governance-retention": "true"}
LOCK = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"
ANONYMOUS = {"StringEquals": {"aws:PrincipalType": "Anonymous"}}


def set_policy(client, bucket, *statements):
    put_setting(client, f"/{bucket}?policy", policy(*statements))


def hide(client, bucket, *actions, beside=()):
    """Takes permissions away from the source's user."""
    resources = [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]
    hiding = deny([f"s3:{each}" for each in actions], resources, Principal={"AWS": "arn:aws:iam::old:user/user"})
    set_policy(client, bucket, hiding, *beside)


def secret_denial(bucket, action="s3:GetObject", condition=ANONYMOUS):
    return deny(action, f"arn:aws:s3:::{bucket}/secret*", Principal="*", Condition=condition)


def public_read(bucket):
    return allow("s3:GetObject", f"arn:aws:s3:::{bucket}/*", Principal="*")


def anonymous_status(cluster, target):
    return cluster.raw_request("GET", target)[0]


def problems(result):
    return "\n".join(result["reasons"])


@pytest.fixture
def locked(old, name, run):
    """Creates the key `key` with a retention until 2080 and a legal hold, and returns its version id."""
    put_setting(old, f"/{name}?versioning", VERSIONING.format("Enabled"))
    put_setting(old, f"/{name}?object-lock", LOCK)
    version = ok(old.put(f"/{name}/key", b"1")).headers["x-amz-version-id"]
    put_setting(old, f"/{name}/key?retention", RETENTION.format("GOVERNANCE", 2080))
    put_setting(old, f"/{name}/key?legal-hold", HOLD.format("ON"))
    return version


def test_a_hidden_lock_is_reported_copied_when_it_is_shown_and_kept_when_it_is_hidden_again(
    old, new, name, run, locked
):
    put_setting(old, f"/{name}?lifecycle", LIFECYCLE)
    hide(old, name, "GetObjectRetention", "GetObjectLegalHold")
    found = problems(run("--final", code=3))
    assert "its retention was not copied" in found and "its legal-hold was not copied" in found
    assert "setting lifecycle" in found and new.get(f"/{name}-copy?lifecycle").status == 404
    assert "its retention was not copied" in problems(run(code=3))
    ok(old.delete(f"/{name}?policy"))
    assert run() == {"unchanged": 1}
    hide(old, name, "GetObjectRetention", "GetObjectLegalHold")
    run("--recheck", code=3)
    assert lock_of(new, f"/{name}-copy/key") == ("GOVERNANCE", "2080-01-01T00:00:00", True)


def test_a_lock_is_copied_although_the_configuration_of_its_bucket_is_hidden(old, new, name, run, locked):
    hide(old, name, "GetBucketObjectLockConfiguration")
    assert run(code=3)["problems"] == 1
    assert lock_of(new, f"/{name}-copy/key") == ("GOVERNANCE", "2080-01-01T00:00:00", True)


@pytest.mark.parametrize("extension_in_source", [None, 2095])
def test_a_retention_that_was_extended_here_is_neither_shortened_nor_bypassed(
    old, new, name, run, locked, extension_in_source
):
    run()
    put_setting(new, f"/{name}-copy/key?retention", RETENTION.format("GOVERNANCE", 2090))
    for year in filter(None, (extension_in_source, 2085, 2070)):
        put_setting(old, f"/{name}/key?retention", RETENTION.format("GOVERNANCE", year), BYPASS)
        run("--recheck")
    put_setting(old, f"/{name}/key?legal-hold", HOLD.format("OFF"))
    ok(old.delete(f"/{name}/key?versionId={locked}", BYPASS))
    assert "its retention was set in the destination" in problems(run(code=3))
    assert lock_of(new, f"/{name}-copy/key") == ("GOVERNANCE", f"{extension_in_source or 2090}-01-01T00:00:00", True)


def test_a_legal_hold_that_was_placed_here_outlasts_one_of_the_source(old, new, name, run, locked):
    put_setting(old, f"/{name}/key?legal-hold", HOLD.format("OFF"))
    run()
    put_setting(new, f"/{name}-copy/key?legal-hold", HOLD.format("ON"))
    for status in ("ON", "OFF"):
        put_setting(old, f"/{name}/key?legal-hold", HOLD.format(status))
        run("--recheck")
    assert lock_of(new, f"/{name}-copy/key")[2]


def test_a_locked_copy_stays_until_its_replacement_is_locked(cluster, old, new, name, run, locked):
    ok(old.put(f"/{name}/key", b"BAD" * 50_000))
    ok(old.put(f"/{name}/key", b"last", {"x-amz-object-lock-legal-hold": "ON"}))
    with faulty_source(cluster.address, lambda _, body: body.replace(b"BAD", b"bad", 1)) as url:
        run(source=url, code=3)
    held = new.head(f"/{name}-copy/key").headers["x-amz-version-id"]
    hide(old, name, "GetObjectLegalHold")
    assert "removed" not in run(code=3)
    assert lock_of(new, f"/{name}-copy/key?versionId={held}")[2]
    ok(old.delete(f"/{name}?policy"))
    assert run()["removed"] == 1 and lock_of(new, f"/{name}-copy/key")[2]


def test_hidden_tags_and_acls_are_reported_and_keep_their_values(cluster, old, new, name, run):
    ok(old.put(f"/{name}/key", b"1", PUBLIC | {"x-amz-tagging": "a=b"}))
    run()
    hide(old, name, "GetObjectTagging", "GetObjectAcl", "GetBucketAcl")
    ok(old.put(f"/{name}/later", b"1", {"x-amz-tagging": "a=b"}))
    with faulty_source(cluster.address, lambda _, body: body, hidden="x-amz-tagging-count") as url:
        result = run("--recheck", source=url, code=3)
    assert problems(result).count("its tagging was not copied") == problems(result).count("its acl was not") == 2
    assert new.get(f"/{name}-copy/key?tagging").texts("TagSet/Tag/Key") == ["a"]
    assert anonymous_status(cluster, f"/{name}-copy/key") == 200


def test_an_object_is_not_copied_without_the_tags_for_which_the_policy_denies_it(cluster, old, new, name, run):
    ok(old.put(f"/{name}/secret", b"1", {"x-amz-tagging": "class=secret"}))
    tagged = {"StringEquals": {**ANONYMOUS["StringEquals"], "s3:ExistingObjectTag/class": "secret"}}
    hide(old, name, "GetObjectTagging", beside=[public_read(name), secret_denial(name, condition=tagged)])
    assert "the policy depends on its tagging" in problems(run(code=3))
    assert new.keys(f"/{name}-copy") == []


def test_an_ordinary_pass_withdraws_an_acl(cluster, old, name, run):
    ok(old.put(f"/{name}/key", b"1", PUBLIC))
    run()
    assert anonymous_status(cluster, f"/{name}-copy/key") == 200
    ok(old.put(f"/{name}/key?acl", headers={"x-amz-acl": "private"}))
    run()
    assert anonymous_status(cluster, f"/{name}-copy/key") == 403


def test_an_acl_that_was_changed_here_is_not_widened(cluster, old, new, name, run):
    put_setting(old, f"/{name}?versioning", VERSIONING.format("Enabled"))
    ok(old.put(f"/{name}/key", b"1", {"x-amz-acl": "authenticated-read"}))
    run()
    ok(new.put(f"/{name}-copy/key?acl", headers={"x-amz-acl": "private"}))
    ok(old.put(f"/{name}/key?acl", headers=PUBLIC))
    assert "was changed in the destination" in problems(run("--recheck", code=3))
    assert anonymous_status(cluster, f"/{name}-copy/key") == 403


@pytest.mark.parametrize("was_public", [False, True])
def test_an_object_is_never_readable_before_the_policy_that_denies_it(cluster, old, new, name, run, was_public):
    if was_public:
        set_policy(old, name, public_read(name))
        run()
    for key in ("secret", "visible"):
        ok(old.put(f"/{name}/{key}", b"1", PUBLIC))
    no_uploads = [] if was_public else [deny("s3:PutObject", f"arn:aws:s3:::{name}/*", Principal="*")]
    set_policy(old, name, secret_denial(name, "s3:*"), *no_uploads)
    seen = set()

    def observe(_, body):
        seen.add(anonymous_status(cluster, f"/{name}-copy/secret"))
        return body

    with faulty_source(cluster.address, observe) as url:
        assert run(source=url) == {"copied": 2}
    assert 403 in seen and 200 not in seen
    assert anonymous_status(cluster, f"/{name}-copy/visible") == 200
    expected = old.get(f"/{name}?policy").body.replace(name.encode(), f"{name}-copy".encode())
    assert json.loads(new.get(f"/{name}-copy?policy").body) == json.loads(expected)


def test_a_denial_is_lifted_only_after_the_objects_that_have_gone(cluster, old, name, run):
    ok(old.put(f"/{name}/secret", b"1"))
    set_policy(old, name, public_read(name), secret_denial(name))
    run()
    ok(old.delete(f"/{name}/secret"))
    set_policy(old, name, public_read(name))
    seen = set()

    def observe(_, body):
        seen.add(anonymous_status(cluster, f"/{name}-copy/secret"))
        return body

    ok(old.put(f"/{name}/a-first", b"1"))
    with faulty_source(cluster.address, observe) as url:
        assert run("--parallel", "1", source=url) == {"copied": 1, "removed": 1}
    assert 200 not in seen and anonymous_status(cluster, f"/{name}-copy/secret") == 404


@pytest.mark.parametrize("hidden", ["GetBucketPublicAccessBlock", "GetBucketOwnershipControls"])
def test_grants_wait_for_the_settings_that_may_restrict_them(cluster, old, name, run, hidden):
    ok(old.put(f"/{name}/key", b"1", PUBLIC))
    ok(old.put(f"/{name}?acl", headers=PUBLIC))
    hide(old, name, hidden, beside=[public_read(name)])
    assert problems(run(code=3)).count("is withheld until") == 3
    targets = (f"/{name}-copy/key", f"/{name}-copy")
    assert 200 not in [anonymous_status(cluster, target) for target in targets]
    ok(old.delete(f"/{name}?policy"))
    assert run() == {"unchanged": 1}
    assert [anonymous_status(cluster, target) for target in targets] == [200, 200]


@pytest.mark.parametrize("obstacle", ["invalid here", "own policy", "foreign object"])
def test_objects_stay_private_if_the_policy_cannot_be_copied(cluster, old, new, name, run, obstacle):
    ok(old.put(f"/{name}/secret", b"1", PUBLIC))
    set_policy(old, name, secret_denial(name))
    ok(new.put(f"/{name}-copy"))
    if obstacle == "own policy":
        set_policy(new, f"{name}-copy", deny("s3:DeleteBucket", f"arn:aws:s3:::{name}-copy", Principal="*"))
    elif obstacle == "foreign object":
        ok(new.put(f"/{name}-copy/secret-of-our-own", b"1"))
    key = b"aws:UnknownKey123" if obstacle == "invalid here" else b"aws:PrincipalType"
    with faulty_source(cluster.address, lambda _, body: body.replace(b"aws:PrincipalType", key)) as url:
        assert "its acl was not copied" in problems(run(source=url, code=3))
    assert new.get(f"/{name}-copy/secret").body == b"1"
    assert anonymous_status(cluster, f"/{name}-copy/secret") != 200
    assert new.get(f"/{name}-copy?policy").status == (200 if obstacle == "own policy" else 404)


def test_nothing_is_added_to_a_public_bucket_whose_restrictions_have_become_unknown(old, new, name, run):
    set_policy(old, name, public_read(name))
    run()
    before = new.get(f"/{name}-copy?policy").body
    hide(old, name, "GetBucketPublicAccessBlock")
    ok(old.put(f"/{name}/secret", b"1"))
    assert "no objects were copied" in problems(run(code=3))
    assert new.keys(f"/{name}-copy") == [] and new.get(f"/{name}-copy?policy").body == before


@pytest.fixture
def run_swift(cluster, old, name, tmp_path):
    ok(old.put(f"/{name}"))
    ok(old.put(f"/{name}/key", b"1"))
    return Importer(cluster, f"swift:{cluster.auth_url}", tmp_path)


def change_as_owner(cluster, method, path, headers):
    login = cluster.raw_request("GET", "/auth/v1.0", headers={"X-Auth-User": OLD, "X-Auth-Key": KEY})[1]
    headers = {"X-Auth-Token": login["x-auth-token"], **headers}
    assert cluster.raw_request(method, f"/v1/AUTH_old{path}", headers=headers)[0] < 300


@pytest.mark.parametrize("granted_by", ["container", "account"])
def test_a_swift_user_who_cannot_see_acls_is_reported(cluster, name, run_swift, granted_by):
    user = run_swift.user = f"old:guest-of-{granted_by}"
    cluster.add_user(user, KEY)
    until(lambda: s3_client(cluster.address, user).get(f"/{name}").code == "AccessDenied", "the user exists")
    if granted_by == "account":
        change_as_owner(cluster, "POST", "", {"X-Account-Access-Control": json.dumps({"read-only": [user]})})
    for suffix in ("", "_segments", "+segments") if granted_by == "container" else ():
        change_as_owner(cluster, "PUT", f"/{name}{suffix}", {"X-Container-Read": user})
    result = run_swift(name, code=3)
    assert result["copied"] == 1 and "setting ACLs and temporary URL keys" in problems(result)


def test_a_swift_source_does_not_publish_what_its_s3_policy_denies(cluster, old, name, run_swift):
    ok(old.put(f"/{name}/secret", b"1"))
    change_as_owner(cluster, "POST", f"/{name}", {"X-Container-Read": ".r:*"})
    set_policy(old, name, secret_denial(name))
    assert "import it with an S3 source" in problems(run_swift(name, code=3))
    assert anonymous_status(cluster, f"/v1/AUTH_new/{name}/secret") == 401


def test_a_swift_acl_admits_a_namesake_only_with_consent(cluster, name, run_swift):
    def acls():
        shown = cluster.request("HEAD", f"/{name}", user=NEW)[1]
        return shown.get("x-container-read"), shown.get("x-container-write")

    granted = {"X-Container-Read": f".r:.a.example,.r:-b.a.example,{READER}", "X-Container-Write": READER}
    change_as_owner(cluster, "POST", f"/{name}", granted)
    found = problems(run_swift(name, code=3))
    assert found.count(READER) == 2 and "--identities yes" in found
    assert cluster.request("GET", f"/{name}/key", user=READER)[0] == 403
    assert acls() == (".r:.a.example,.r:-b.a.example", None)
    run_swift(name, "--identities", "yes")
    assert acls() == tuple(granted.values())
    run_swift(name, "--identities", "no", "--final")
    assert READER in run_swift.notices and acls() == (".r:.a.example,.r:-b.a.example", None)


@pytest.mark.parametrize("naming", ["Principal", "NotPrincipal", "condition", "variable"])
def test_a_policy_admits_a_namesake_only_with_consent(cluster, old, name, run, naming):
    objects, reader = f"arn:aws:s3:::{name}/", {"AWS": "arn:aws:iam::new:user/reader"}
    is_reader = {"StringEquals": {"aws:username": "reader"}}
    statements = {
        "Principal": [allow("s3:GetObject", f"{objects}*", Principal=reader)],
        "NotPrincipal": [
            public_read(name),
            deny("s3:GetObject", f"{objects}reader", NotPrincipal={"AWS": [reader["AWS"], "arn:aws:iam::old:root"]}),
        ],
        "condition": [allow("s3:GetObject", f"{objects}*", Principal="*", Condition=is_reader)],
        "variable": [allow("s3:GetObject", objects + "${aws:username}", Principal="*")],
    }[naming]
    ok(old.put(f"/{name}/reader", b"1"))
    set_policy(old, name, *statements)
    namesake = s3_client(cluster.address, READER)
    assert "--identities yes" in problems(run(code=3))
    assert namesake.get(f"/{name}-copy/reader").status == 403
    run("--identities", "yes")
    assert namesake.get(f"/{name}-copy/reader").body == b"1"
