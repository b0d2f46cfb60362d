"""The Settings dialog of a bucket: public access, sharing, quotas, versioning, tags and encryption."""

import json

import pytest

from tests.browser.conftest import KEY
from tests.s3.encryption import OURS, SSE, default, set_default
from tests.support.cluster import Cluster, until

pytestmark = pytest.mark.long
LEVEL = "Access without a login"
READ, LIST = "Anyone can download objects", "Anyone can list and download objects"


@pytest.fixture
def bucket(person, s3):
    name = f"settings-{person.number}"
    assert s3.put(f"/{name}").status == s3.put(f"/{name}/o", b"text").status == 200
    return name


def open_settings(person, bucket):
    person.goes_to(f"#/in/{bucket}")
    person.presses("Settings")


def save(person, state):
    """Saves the editor, and waits until it has closed and the list shows a state."""
    person.presses("Save")
    person.sees_no("Cancel")
    person.sees(state)


def set_level(person, text):
    person.presses("Edit public access")
    person.chooses_option(LEVEL, text)
    save(person, text)


def test_sharing_quota_versioning_and_tags_are_edited_and_shown(owner, ask, bucket):
    open_settings(owner, bucket)
    owner.presses("Edit sharing")
    owner.types("Users with write access", "friends:bob friends:zoë")
    owner.sees(f"swift post {bucket} -H 'X-Container-Write: friends:bob,friends:zoë'")
    save(owner, "Write: friends:bob, friends:zoë")
    owner.presses("Edit quota")
    owner.types("Quota (objects)", "1")
    save(owner, "Quota\n1 object")
    assert ask("PUT", f"/{bucket}/second", b"x")[0] == 413
    owner.presses("Edit quota")
    owner.types("Quota (objects)", "")
    save(owner, "No limit")
    until(lambda: ask("PUT", f"/{bucket}/second", b"x")[0] == 201, "there is no limit")
    for state in ("On", "Suspended"):
        owner.presses("Edit versioning")
        owner.ticks("Keep earlier versions of replaced and deleted objects")
        save(owner, f"Versioning\n{state}")
        assert ask("HEAD", f"/{bucket}")[1]["x-versions-enabled"] == str(state == "On")
    owner.presses("Edit tags")
    owner.presses("Add a tag")
    owner.types("Key", "team")
    owner.types("Value", "a b")
    save(owner, "team=a b")
    assert owner.complaints() == []


def test_public_access_is_read_from_the_policy_and_the_acls_and_replaces_both(owner, cluster, ask, s3, bucket):
    def anonymous():
        return [cluster.raw_request("GET", path)[0] for path in (f"/{bucket}/o", f"/{bucket}")]

    grant = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/open/*"}
    for_bob = {**grant, "Principal": {"AWS": "arn:aws:iam::friends:user/bob"}}
    policy = {"Version": "2012-10-17", "Statement": [{**grant, "Principal": "*"}, for_bob]}
    assert s3.put(f"/{bucket}?policy", json.dumps(policy).encode()).status == 204
    open_settings(owner, bucket)
    owner.sees("grants some access to everyone")
    set_level(owner, READ)
    assert anonymous() == [200, 403]
    set_level(owner, LIST)
    assert anonymous() == [200, 200]
    assert ask("POST", f"/{bucket}", headers={"X-Container-Read": ".r:*,friends:eve"})[0] == 204
    set_level(owner, "Private")
    assert anonymous() == [403, 403]
    assert json.loads(s3.get(f"/{bucket}?policy").body)["Statement"] == [for_bob]
    owner.sees("Read: friends:eve")
    assert owner.complaints() == []


def test_a_large_upload_to_a_public_bucket_is_public(owner, cluster, bucket, tmp_path):
    data = bytes(range(256)) * 10_000
    (tmp_path / "film").write_bytes(data)
    open_settings(owner, bucket)
    set_level(owner, READ)
    owner.presses("Close")
    owner.changes_module("./sending.js", "SIZES", {"whole": 1_000_000})
    owner.chooses([tmp_path / "film"])
    owner.sees("1 of 1 file uploaded")
    assert cluster.raw_request("GET", f"/{bucket}/film")[2] == data


def test_a_bucket_name_of_another_account_is_reported(owner, ask, cluster):
    assert cluster.request("PUT", "/holidays", headers={"X-Container-Read": ".r:*"})[0] == 201
    ask("PUT", "/holidays")
    open_settings(owner, "holidays")
    owner.presses("Edit public access")
    owner.chooses_option(LEVEL, READ)
    owner.presses("Save")
    owner.sees("nother account")
    owner.presses("Cancel")
    owner.presses("Edit sharing")
    owner.types("Users with read access", "friends:bob")
    owner.presses("Save")
    owner.sees("Another account has an S3 bucket with this name")


def test_the_default_encryption_is_edited_and_the_rest_of_its_rule_is_kept(owner, s3, bucket):
    blocked = "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>"
    assert set_default(s3, f"/{bucket}", default("AES256", more=blocked)).status == 200
    open_settings(owner, bucket)
    owner.sees("The cluster's key (SSE-S3)")
    owner.presses("Edit encryption")
    owner.chooses_option("Encryption", "A named key (SSE-KMS)")
    owner.types("Key name", "missing")
    owner.presses("Save")
    owner.sees("The key 'missing' does not exist.")
    owner.types("Key name", " alias/aws/s3 ")
    save(owner, "The key alias/aws/s3 (SSE-KMS)")
    assert s3.put(f"/{bucket}/new", b"x").headers[SSE] == "aws:kms"
    owner.presses("Edit encryption")
    owner.chooses_option("Encryption", "Not encrypted")
    save(owner, "Not encrypted")
    assert SSE not in s3.put(f"/{bucket}/new", b"x").headers
    assert s3.put(f"/{bucket}/new", b"x", OURS).status == 403
    assert owner.complaints() == []


def test_the_details_of_an_object_show_its_encryption(owner, s3, bucket):
    for name, headers in (("server", {SSE: "AES256"}), ("client", OURS)):
        assert s3.put(f"/{bucket}/{name}", b"a secret", {**headers, "content-type": "text/plain"}).status == 200
    owner.goes_to(f"#/in/{bucket}")
    shown = {"o": ["Not encrypted"], "server": ["(SSE-S3)", "a secret"], "client": ["(SSE-C)", "Only an S3 client"]}
    for name, texts in shown.items():
        owner.presses(name)
        for text in texts:
            owner.sees(text)
        owner.presses("Close")
    assert owner.complaints() == []


def test_public_access_can_be_set_while_the_s3_api_is_disabled(person, tmp_path):
    cluster = Cluster(tmp_path / "c", nodes=1, replicas=1, has_console=True)
    cluster.add_user("ann:owner", KEY, ".admin")
    cluster.configure("filter:s3api", "enabled", "no")
    with cluster:
        for path in ("/plain", "/plain/o"):
            assert cluster.request("PUT", path, user="ann:owner")[0] == 201
        person.opens(cluster.console_url)
        person.logs_in("ann:owner", KEY)
        open_settings(person, "plain")
        for level, status in ((READ, 200), ("Private", 401)):
            set_level(person, level)
            assert cluster.raw_request("GET", f"{cluster.login('ann:owner').path}/plain/o")[0] == status
