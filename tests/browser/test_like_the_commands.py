"""An action of a page has the effect of the command that it shows, and reports what that command reports."""

import json
import time

import pytest

from tests.browser.test_earlier_state import CHOOSE
from tests.browser.test_object_lock import RULE, create_locked
from tests.browser.test_stale_forms import edits
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import until
from tests.support.iam import allow, policy

pytestmark = pytest.mark.long
TRASH = {"X-Versions-Trash-Days": "7"}
BLOCK = b"<PublicAccessBlockConfiguration><BlockPublicAcls>true</BlockPublicAcls></PublicAccessBlockConfiguration>"


@pytest.fixture
def bucket(s3, owner):
    name = f"like-{owner.number}"
    assert s3.put(f"/{name}").status == 200
    return name


def put_in_segments(ask, bucket, name):
    ask("PUT", f"/{bucket}_segments")
    paths = [f"/{bucket}_segments/{name}/{number}" for number in range(2)]
    for path in paths:
        ask("PUT", path, b"segment")
    manifest = json.dumps([{"path": path} for path in paths]).encode()
    assert ask("PUT", f"/{bucket}/{name}", manifest, query="?multipart-manifest=put")[0] == 201
    return paths


def chooses_time(owner, bucket, at_s):
    owner.goes_to(f"#/in/{bucket}")
    owner.sees("As of")
    owner.runs(CHOOSE, at_s)
    owner.presses("Restore this state")


def next_second():
    at_s = int(time.time()) + 1
    until(lambda: time.time() > at_s, "the next second has begun")
    return at_s


def test_a_new_bucket_has_its_s3_name_in_the_whole_cluster(owner, cluster, ask):
    other = Client(cluster.address, Signer("admin:admin", cluster.key("admin:admin")))
    own, taken = f"own-{owner.number}", f"taken-{owner.number}"
    assert other.put(f"/{taken}").status == 200
    owner.presses("New bucket")
    owner.types("Name", own)
    owner.presses("Create")
    until(lambda: owner.names() == [own], "the bucket is listed")
    assert other.put(f"/{own}").code == "BucketAlreadyExists"
    owner.presses("New bucket")
    owner.types("Name", taken)
    owner.presses("Create")
    until(lambda: owner.runs("return document.querySelector('dialog .wrong')"), "the name is refused")
    assert ask("HEAD", f"/{taken}")[0] == 404


def test_a_deleted_bucket_takes_its_empty_segments_container_along(owner, ask, bucket):
    put_in_segments(ask, bucket, "large")
    owner.reloads()
    owner.presses(f"Delete {bucket}")
    owner.types("Type or paste its name to confirm", bucket)
    owner.presses("Delete")
    owner.sees_no("Delete this bucket?")
    assert [ask("HEAD", f"/{name}")[0] for name in (bucket, f"{bucket}_segments")] == [404, 404]


def test_sharing_applies_to_the_segments_of_large_files(owner, cluster, ask, user, bucket):
    segment, account = put_in_segments(ask, bucket, "large")[0], user.partition(":")[0]
    for name in (bucket, f"{bucket}_segments"):
        ask("POST", f"/{name}", headers={"X-Container-Read": "admin:admin"})
    assert cluster.request("GET", segment, account=account)[0] == 200
    edits(owner, bucket, "sharing")
    owner.types("Users with read access", "friends:bob")
    owner.presses("Save")
    owner.sees("Read: friends:bob")
    owner.sees_no("Users with read access")
    assert cluster.request("GET", segment, account=account)[0] == 403
    assert ask("HEAD", f"/{bucket}_segments")[1]["x-container-read"] == "friends:bob"


def test_a_quota_of_zero_is_refused(owner, s3, bucket):
    edits(owner, bucket, "quota")
    owner.types("Quota (MiB)", "0")
    assert "would refuse every upload" in owner.why_disabled()
    assert s3.put(f"/{bucket}/o", b"x").status == 200


def test_a_bucket_that_admits_anonymous_clients_of_one_network_is_not_just_private(owner, s3, bucket):
    condition = {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}
    document = policy(allow("s3:GetObject", f"arn:aws:s3:::{bucket}/*", Principal="*", Condition=condition))
    assert s3.put(f"/{bucket}?policy", document.encode()).status == 204
    owner.goes_to(f"#/in/{bucket}")
    owner.presses("Settings")
    owner.sees("Private, except for clients that meet a condition of the policy")


def test_a_state_from_before_the_period_of_the_trash_is_refused(owner, ask, s3, bucket):
    ask("POST", f"/{bucket}", headers=TRASH)
    s3.put(f"/{bucket}/o", b"x")
    chooses_time(owner, bucket, int(time.time()) - 8 * 86400)
    owner.sees("Versions of that time may have expired.")
    assert s3.get(f"/{bucket}/o").body == b"x"


def test_a_restore_goes_on_after_a_failure_and_names_the_objects_without_segments(owner, ask, s3, bucket):
    names = [f"a{number}" for number in range(6)]
    ask("POST", f"/{bucket}", headers={"X-Versions-Enabled": "true"})
    ask("PUT", f"/{bucket}-parts")
    for name in ("unchanged", "z-deleted"):
        lost = put_in_segments(ask, f"{bucket}-parts", name)
        manifest = json.dumps([{"path": path} for path in lost]).encode()
        assert ask("PUT", f"/{bucket}/{name}", manifest, query="?multipart-manifest=put")[0] == 201
        assert ask("DELETE", lost[1])[0] == 204
    for name in names:
        s3.put(f"/{bucket}/{name}", b"good")
    good_s = next_second()
    for name in (*names, "z-deleted"):
        s3.delete(f"/{bucket}/{name}")
    chooses_time(owner, bucket, good_s)
    owner.sees("Bring back 7 objects")
    owner.presses("Restore")
    owner.sees("Not restored: 2 objects")
    assert "unchanged: " in owner.page() and "z-deleted: " in owner.page()
    assert [s3.get(f"/{bucket}/{name}").body for name in names] == [b"good"] * len(names)


@pytest.mark.parametrize("is_from_trash", [False, True])
def test_a_restore_says_that_it_has_made_an_object_private(owner, ask, s3, cluster, bucket, is_from_trash):
    ask("POST", f"/{bucket}", headers=TRASH)
    assert s3.put(f"/{bucket}/o", b"old", {"x-amz-acl": "public-read"}).status == 200
    assert s3.put(f"/{bucket}?publicAccessBlock", BLOCK).status == 200
    if is_from_trash:
        s3.delete(f"/{bucket}/o")
        owner.goes_to(f"#/in/{bucket}")
        owner.ticks("Show deleted objects")
        owner.presses("Restore all")
        owner.sees("Bring back 1 object")
        owner.presses("Restore")
    else:
        s3.put(f"/{bucket}/o", b"new")
        owner.goes_to(f"#/in/{bucket}")
        owner.presses("o")
        owner.presses_first("Restore the version")
    owner.sees("Private now")
    assert s3.get(f"/{bucket}/o").body == b"old" and cluster.raw_request("GET", f"/{bucket}/o")[0] == 403


def test_a_large_file_gets_the_default_retention(owner, ask, s3, tmp_path):
    bucket = f"like-{owner.number}"
    create_locked(ask, bucket, RULE)
    (file := tmp_path / "film").write_bytes(b"content")
    owner.goes_to(f"#/in/{bucket}")
    owner.sees("New folder")
    owner.changes_module("./sending.js", "SIZES", {"whole": 1})
    owner.chooses([file])
    owner.sees("1 of 1 file uploaded")
    assert s3.get(f"/{bucket}/film").headers["x-amz-object-lock-mode"] == "GOVERNANCE"


def test_a_link_works_after_the_author_of_the_buckets_key_was_removed(owner, cluster, user, s3, bucket):
    author = user.replace("owner", "author")
    cluster.add_user(author, "k", ".admin")
    login = {"X-Auth-User": author, "X-Auth-Key": "k"}
    until(lambda: cluster.raw_request("GET", "/auth/v1.0", headers=login)[0] == 200, "the proxy knows the user")
    assert cluster.request("POST", f"/{bucket}", headers={"X-Container-Meta-Temp-URL-Key": "k"}, user=author)[0] == 204
    assert cluster.objstore("user", "remove", cluster.directory.root, author)[0] == 0
    until(lambda: cluster.raw_request("GET", "/auth/v1.0", headers=login)[0] == 401, "the user is gone")
    s3.put(f"/{bucket}/o", b"shared")
    owner.goes_to(f"#/in/{bucket}")
    owner.presses("o")
    owner.presses("Share")
    link = until(lambda: owner.runs("return document.querySelector('input[readonly]')?.value"), "there is a link")
    assert cluster.raw_request("GET", link.removeprefix(cluster.endpoint))[2] == b"shared"
