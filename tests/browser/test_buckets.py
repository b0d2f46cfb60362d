"""Logins with access keys, shared buckets, badges, selections, folders and bucket policies."""

import json
import zipfile

import pytest

from tests.browser.conftest import KEY
from tests.browser.test_object import DOT, IS_DRAWN
from tests.support.cluster import until

pytestmark = pytest.mark.long
FILES = {"a.txt": b"first", "größe.bin": bytes(range(256)) * 999, "docs/1": b"1", "docs/../up": b"2", "other": b"x"}


@pytest.fixture
def bucket(person, ask):
    name = f"bucket-{person.number}"
    ask("PUT", f"/{name}")
    for key, data in FILES.items():
        ask("PUT", f"/{name}/{key}", data)
    return name


def test_an_access_key_logs_in_until_it_is_revoked(person, cluster, user, bucket):
    pair = json.loads(cluster.objstore("user", "add-key", cluster.directory.root, user, "--json")[1])
    secret = cluster.objstore("user", "secret", cluster.directory.root, pair["id"])[1].strip()
    headers = {"X-Auth-User": pair["id"], "X-Auth-Key": secret}
    token = until(lambda: cluster.raw_request("GET", "/auth/v1.0", headers=headers)[1].get("x-auth-token"), "a token")
    person.opens(cluster.console_url)
    person.logs_in(pair["id"], secret)
    person.sees(user)
    person.sees("1 bucket")
    assert "Overview" not in person.page()
    assert cluster.objstore("user", "revoke-key", cluster.directory.root, pair["id"])[0] == 0
    path = cluster.login(user).path
    until(lambda: cluster.raw_request("HEAD", path, headers={"X-Auth-Token": token})[0] == 401, "the token has ended")
    person.reloads()
    person.sees("Your session has ended.")


def test_a_reader_sees_and_downloads_a_shared_bucket(person, cluster, ask, bucket):
    reader = f"guests-{person.number}:ann"
    cluster.add_user(reader, KEY)
    headers = {"X-Auth-User": reader, "X-Auth-Key": KEY}
    until(lambda: cluster.raw_request("GET", "/auth/v1.0", headers=headers)[0] == 200, "the proxy knows the user")
    ask("POST", f"/{bucket}", headers={"X-Container-Read": reader})
    ask("PUT", f"/{bucket}/dot.png", DOT, {"Content-Type": "image/png"})
    person.opens(cluster.console_url)
    person.logs_in(reader, KEY)
    person.sees("Read only")
    assert person.names() == [bucket] and "New bucket" not in person.page()
    person.follows(bucket)
    person.presses("dot.png")
    until(lambda: person.runs(IS_DRAWN), "the picture is drawn")
    assert not any(text in person.page() for text in ("Upload files", "Settings", "Share", "Delete"))
    person.presses("Download")
    file = person.downloads / "dot.png"
    until(lambda: file.exists() and file.read_bytes() == DOT, "the object is downloaded")
    assert person.complaints() == []


def test_typing_a_name_and_enter_creates_a_bucket_and_a_folder(owner, ask):
    owner.presses("New bucket")
    owner.keys_in("typed")
    owner.sees("aws s3 mb s3://typed --endpoint-url http")
    owner.hits("ENTER")
    owner.follows("typed")
    owner.presses("New folder")
    owner.keys_in(" 2026/june/ ")
    owner.hits("ENTER")
    until(lambda: ask("HEAD", "/typed/2026/june/")[0] == 200, "the folder exists")
    owner.follows("2026")
    owner.follows("june/")
    owner.sees("No objects yet.")


def test_a_selection_is_downloaded_as_an_archive_and_deleted(owner, ask, bucket):
    owner.goes_to(f"#/in/{bucket}")
    owner.sees("4 items")
    owner.ticks("Select all")
    owner.ticks("Select other")
    owner.presses("Download the selection")
    file = owner.downloads / f"{bucket}.zip"
    until(lambda: zipfile.is_zipfile(file), "the archive is downloaded")
    with zipfile.ZipFile(file) as archive:
        found = {name: archive.read(name) for name in archive.namelist()}
    assert found == {name.replace("..", "_.."): data for name, data in FILES.items() if name != "other"}
    owner.changes_module("./downloads.js", "LIMITS", {"objects": 3})
    owner.presses("Download the selection")
    owner.sees("can download at most 3 objects")
    owner.presses("Cancel")
    owner.presses("Delete the selection")
    owner.sees("Delete 2 objects and 1 folder?")
    owner.keys_in("delete")
    owner.hits("ENTER")
    until(lambda: owner.names() == ["other"], "one object is left")
    assert ask("GET", f"/{bucket}")[2] == b"other\n"
    assert owner.complaints() == []


def test_a_policy_is_validated_saved_and_removed(owner, ask, cluster, bucket):
    ask("POST", f"/{bucket}", headers={"X-Versions-Enabled": "true", "X-Container-Meta-Quota-Bytes": str(1 << 30)})
    owner.goes_to(f"#/in/{bucket}")
    owner.sees("Versioned")
    owner.sees("Quota 1.0 GiB")
    owner.presses("Settings")
    owner.presses("Edit policy")
    owner.types("Policy", '{"Statement": }')
    owner.presses("Save")
    owner.sees("column")
    owner.types("Policy", "")
    owner.chooses_option("Add an example statement", "Anyone may download")
    owner.presses("Save")
    owner.sees("Anyone can download objects")
    owner.sees("1 statement")
    until(lambda: "Public" in owner.page().splitlines(), "the badge is shown")
    assert cluster.raw_request("GET", f"/{bucket}/a.txt")[2] == b"first"
    owner.presses("Edit policy")
    owner.types("Policy", "")
    owner.presses("Save")
    owner.sees("No policy")
    until(lambda: "Public" not in owner.page().splitlines(), "the badge is gone")
    assert cluster.raw_request("GET", f"/{bucket}/a.txt")[0] == 403
    assert owner.complaints() == []
