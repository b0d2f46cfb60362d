"""A form changes only what the user has changed in it, and an action runs once and stops when it is cancelled."""

import json
import re

import pytest

from tests.browser.conftest import KEY
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import until

pytestmark = pytest.mark.long
MINIMUM = "x-amz-transition-default-minimum-object-size"
STALE = "Somebody else has changed this"


@pytest.fixture
def bucket(s3, owner):
    name = f"stale-{owner.number}"
    assert s3.put(f"/{name}").status == 200
    return name


def edits(person, bucket, setting):
    person.goes_to(f"#/in/{bucket}")
    person.presses("Settings")
    person.presses(f"Edit {setting}")


def lifecycle(**days):
    rule = "<Rule><ID>{0}</ID><Filter><Prefix>{0}/</Prefix></Filter><Status>Enabled</Status>{1}</Rule>"
    rules = (rule.format(name, f"<Expiration><Days>{count}</Days></Expiration>") for name, count in days.items())
    return f"<LifecycleConfiguration>{''.join(rules)}</LifecycleConfiguration>".encode()


def test_lifecycle_rules_keep_what_a_client_has_set(owner, s3, bucket):
    def put(**days):
        assert s3.put(f"/{bucket}?lifecycle", lifecycle(**days), {MINIMUM: "varies_by_storage_class"}).status == 200

    def stored():
        found = s3.get(f"/{bucket}?lifecycle")
        return dict(re.findall(r"<ID>(\w+)<.*?<Days>(\d+)", found.body.decode())), found.headers[MINIMUM]

    put(a=1)
    edits(owner, bucket, "lifecycle")
    owner.types("Expire objects after (days)", "2")
    put(a=1, b=5)
    owner.presses("Save")
    owner.sees_no("Lifecycle rules")
    assert stored() == ({"a": "2", "b": "5"}, "varies_by_storage_class")
    put(a=1)
    owner.presses("Edit lifecycle")
    owner.types("Expire objects after (days)", "3")
    put(a=9)
    owner.presses("Save")
    owner.sees(STALE)
    assert stored()[0] == {"a": "9"}


def test_sharing_does_not_make_a_bucket_public_again(owner, ask, cluster, bucket):
    ask("POST", f"/{bucket}", headers={"X-Container-Read": ".r:*,a:gone"})
    edits(owner, bucket, "sharing")
    owner.types("Users with read access", "a:gone a:new")
    ask("POST", f"/{bucket}", headers={"X-Container-Read": "a:other"})
    owner.presses("Save")
    owner.sees("Read: a:other, a:new")
    assert ask("HEAD", f"/{bucket}")[1]["x-container-read"] == "a:other,a:new"


def test_tags_are_merged_and_a_policy_is_not_overwritten(owner, s3, bucket):
    def tagging(key):
        return f"<Tagging><TagSet><Tag><Key>{key}</Key><Value>1</Value></Tag></TagSet></Tagging>".encode()

    edits(owner, bucket, "tags")
    owner.presses("Add a tag")
    owner.types("Key", "own")
    assert s3.put(f"/{bucket}?tagging", tagging("other")).status in (200, 204)
    owner.presses("Save")
    owner.sees_no("Add a tag")
    assert set(re.findall(r"<Key>(\w+)", s3.get(f"/{bucket}?tagging").body.decode())) == {"own", "other"}
    owner.presses("Edit policy")
    owner.chooses_option("Add an example statement", "Anyone may download")
    denial = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    policy = {"Version": "2012-10-17", "Statement": [denial]}
    assert s3.put(f"/{bucket}?policy", json.dumps(policy).encode()).status in (200, 204)
    owner.presses("Save")
    owner.sees(STALE)
    assert json.loads(s3.get(f"/{bucket}?policy").body) == policy


def test_changing_permissions_restores_no_right_that_was_removed_meanwhile(operator, cluster):
    name, root = f"admin:a-{operator.number}", cluster.directory.root
    for bucket in ("kept", "removed"):
        cluster.request("PUT", f"/{bucket}")
    cluster.add_user(name, KEY, ".read:kept", ".read:removed")
    operator.follows("Users")
    operator.types("Search by name or access key", name)
    operator.presses(name)
    operator.presses("Change permissions")
    operator.chooses_option("Rights in bucket 1", "Read and write")
    assert cluster.objstore("user", "groups", root, name, "--read", "kept")[0] == 0
    operator.presses("Change")
    s3 = Client(cluster.address, Signer(name, KEY))
    until(lambda: s3.put("/kept/o", b"x").status == 200, "the new right applies")
    assert s3.get("/removed").status == 403


def test_cancel_stops_the_deletion_of_a_folder(owner, s3, bucket):
    for number in range(103):
        s3.put(f"/{bucket}/folder/{number:03}", b"")
    owner.goes_to(f"#/in/{bucket}")
    owner.presses("Delete folder/")
    owner.types("Type or paste its name to confirm", "folder/")
    owner.holds("bulk-delete")
    owner.presses("Delete")
    with owner.before_the_held_request():
        owner.presses("Cancel")
        owner.sees_no("Delete this folder?")
    owner.sees("100 objects deleted.")
    assert re.findall(r"<Key>folder/(\d+)", s3.get(f"/{bucket}").body.decode()) == ["100", "101", "102"]


def test_an_address_without_the_final_slash_names_a_folder(owner, s3, bucket, tmp_path):
    (file := tmp_path / "new.txt").write_text("x")
    owner.goes_to(f"#/in/{bucket}/photos")
    owner.sees("New folder")
    owner.chooses([file])
    until(lambda: owner.names() == ["new.txt"], "the file is listed")
    assert re.findall(r"<Key>([^<]+)", s3.get(f"/{bucket}").body.decode()) == ["photos/new.txt"]


def test_a_double_click_restores_once(owner, ask, s3, bucket):
    ask("POST", f"/{bucket}", headers={"X-Versions-Enabled": "true"})
    for content in (b"1", b"2"):
        s3.put(f"/{bucket}/o", content)
    owner.goes_to(f"#/in/{bucket}")
    owner.presses("o")
    owner.sees("Earlier versions")
    owner.holds("bucket-summary")
    for _ in range(2):
        owner.presses_first("Restore the version")
    assert owner.runs("return held.length") == 1
    owner.runs("release()")
    owner.sees_no("Earlier versions")
    assert s3.get(f"/{bucket}?versions").body.count(b"<Version>") == 3 and s3.get(f"/{bucket}/o").body == b"1"


def test_a_bucket_that_was_shown_as_empty_keeps_what_has_arrived_since(owner, s3, bucket):
    owner.reloads()
    owner.presses(f"Delete {bucket}")
    owner.sees("The bucket is empty.")
    s3.put(f"/{bucket}/new", b"new")
    owner.presses("Delete")
    owner.sees("no longer empty")
    assert s3.get(f"/{bucket}/new").body == b"new"


@pytest.mark.parametrize("button", ["Delete o", "Delete the selection"])
def test_a_deletion_that_promised_the_trash_is_refused_without_it(owner, ask, s3, bucket, button):
    ask("POST", f"/{bucket}", headers={"X-Versions-Trash-Days": "7"})
    owner.goes_to(f"#/in/{bucket}")
    s3.put(f"/{bucket}/o", b"old")
    owner.reloads()
    owner.ticks("Select o")
    owner.presses(button)
    owner.sees("will be moved to the trash")
    ask("POST", f"/{bucket}", headers={"X-Versions-Trash-Days": "0"})
    s3.put(f"/{bucket}/o", b"only copy")
    owner.presses("Delete")
    owner.sees("so nothing was deleted")
    assert s3.get(f"/{bucket}/o").body == b"only copy"


def test_a_removed_right_also_ends_if_it_was_widened_meanwhile(operator, cluster):
    name = f"admin:a-{operator.number}"
    cluster.request("PUT", "/removed")
    cluster.add_user(name, KEY, ".read:removed")
    operator.follows("Users")
    operator.types("Search by name or access key", name)
    operator.presses(name)
    operator.presses("Change permissions")
    operator.types("Bucket 1", "")
    assert cluster.objstore("user", "groups", cluster.directory.root, name, "--write", "removed")[0] == 0
    operator.presses("Change")
    operator.sees_no("Change permissions of")
    s3 = Client(cluster.address, Signer(name, KEY))
    until(lambda: s3.get("/removed").code == "AccessDenied", "the right has ended")


def test_a_setting_is_not_reset_to_the_value_that_the_page_has_loaded(operator, cluster):
    root, name = cluster.directory.root, "swift-constraints.max_meta_count"
    operator.follows("Configuration")
    operator.types("Search all settings", name)
    operator.presses(name)
    operator.sees("Change setting")
    assert cluster.objstore("config", "set", root, f"{name}=91")[0] == 0
    try:
        operator.presses("Apply")
        operator.sees(STALE)
        assert cluster.objstore("config", "get", root, name)[1] == "91\n"
    finally:
        assert cluster.objstore("config", "unset", root, name)[0] == 0
