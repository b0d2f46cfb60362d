"""`objstore import` with another account of the cluster as its S3 source."""

import os
import subprocess
from contextlib import closing
from http.client import HTTPConnection

import pytest

from tests.functional.api import Swift
from tests.support.importing import (
    KEY,
    LIFECYCLE,
    NEW,
    VERSIONING,
    Importer,
    faulty_source,
    history,
    ok,
    put_parts,
    put_setting,
)

pytestmark = [pytest.mark.cluster, pytest.mark.long]
MIB = 1 << 20
CORS = (
    "<CORSConfiguration><CORSRule><AllowedOrigin>https://{}.test</AllowedOrigin><AllowedMethod>GET</AllowedMethod>"
    "</CORSRule></CORSConfiguration>"
)


def test_version_ids_acls_and_cors_rules_are_kept(cluster, old, new, name, run):
    put_setting(old, f"/{name}?versioning", VERSIONING.format("Enabled"))
    put_setting(old, f"/{name}?cors", CORS.format("old"))
    ok(old.put(f"/{name}?acl", headers={"x-amz-acl": "authenticated-read"}))
    ok(old.put(f"/{name}/public", b"1", {"x-amz-acl": "public-read", "x-amz-meta-word": "gr\xc3\xbcn"}))
    ok(old.put(f"/{name}/private", b"1"))
    ok(old.delete(f"/{name}/private"))
    ok(old.put(f"/{name}/private", b"2"))
    assert run("--dry-run") == {"copied": 4, "dry_run": True}
    assert run() == {"copied": 4}
    assert history(new, f"{name}-copy", has_ids=True) == history(old, name, has_ids=True)
    assert [cluster.raw_request("GET", f"/{name}-copy/{key}")[0] for key in ("public", "private")] == [200, 403]
    assert b"AuthenticatedUsers" in new.get(f"/{name}-copy?acl").body
    assert new.get(f"/{name}-copy?cors").body == old.get(f"/{name}?cors").body
    ok(old.put(f"/{name}/public?acl", headers={"x-amz-acl": "private"}))
    assert run.rehearsed() == {"updated": 1, "unchanged": 4}
    assert cluster.raw_request("GET", f"/{name}-copy/public")[0] == 403


@pytest.mark.parametrize("is_versioned", [False, True])
def test_listings_of_several_pages_are_complete(old, new, name, run, is_versioned):
    if is_versioned:
        put_setting(old, f"/{name}?versioning", VERSIONING.format("Enabled"))
    for number in range(60):
        ok(old.put(f"/{name}/a%2B%20{number % 2 if is_versioned else number}", b"x"))
    assert run() == {"copied": 60}
    assert run() == {"unchanged": 60}


def test_data_and_settings_that_the_import_did_not_write_are_left_alone(old, new, name, run):
    copy = f"/{name}-copy"
    ok(new.put(copy))
    put_setting(new, f"{copy}?cors", CORS.format("new"))
    put_setting(old, f"/{name}?cors", CORS.format("old"))
    put_setting(old, f"/{name}?lifecycle", LIFECYCLE)
    for key in ("taken", "equal", "changed", "deleted"):
        ok(old.put(f"/{name}/{key}", b"old"))
    for key, body in (("taken", b"own"), ("equal", b"old"), ("tmp/own", b"own")):
        ok(new.put(f"{copy}/{key}", body))
    assert run(code=3)["copied"] == 2
    for key in ("changed", "deleted"):
        ok(new.put(f"{copy}/{key}", b"own"))
    ok(old.put(f"/{name}/changed", b"newer"))
    ok(old.delete(f"/{name}/deleted"))
    ok(old.delete(f"/{name}/equal"))
    reasons = run.rehearsed(code=3)["reasons"]
    assert [reason.split(":")[:2][not reason.split(":")[0]].strip() for reason in reasons] == [
        "setting cors", "setting lifecycle", "changed", "taken",
    ]  # fmt: skip
    bodies = {key: new.get(f"{copy}/{key}").body for key in new.keys(copy)}
    assert bodies == dict.fromkeys(("taken", "changed", "deleted", "tmp/own"), b"own") | {"equal": b"old"}
    assert b"new.test" in new.get(f"{copy}?cors").body and new.get(f"{copy}?lifecycle").status == 404


def test_a_destination_with_lifecycle_rules_is_refused(old, new, name, run):
    ok(old.put(f"/{name}/tmp/a", b"1"))
    ok(new.put(f"/{name}-copy"))
    put_setting(new, f"/{name}-copy?lifecycle", LIFECYCLE)
    assert "has lifecycle rules" in run.rehearsed(code=3)["reasons"][0]
    assert new.keys(f"/{name}-copy") == [] and new.get(f"/{name}-copy?lifecycle").status == 200


def test_a_lost_state_file_causes_no_duplicates(old, new, name, run, tmp_path):
    put_setting(old, f"/{name}?versioning", VERSIONING.format("Enabled"))
    put_setting(old, f"/{name}?cors", CORS.format("old"))
    for body in (b"1", b"1", b"2"):
        ok(old.put(f"/{name}/key", body))
    run()
    (tmp_path / "state").unlink()
    ok(old.put(f"/{name}/key", b"1"))
    assert run() == {"copied": 1, "unchanged": 3}
    assert history(new, f"{name}-copy") == history(old, name)


def test_a_damaged_body_is_never_stored_and_its_version_is_later_put_in_order(cluster, old, new, name, run):
    put_setting(old, f"/{name}?versioning", VERSIONING.format("Enabled"))
    for body in (b"first", b"BAD" * 50_000, b"last"):
        ok(old.put(f"/{name}/key", body))
    put_parts(old, f"/{name}/parts", [os.urandom(5 * MIB), b"BAD"])
    with faulty_source(cluster.address, lambda _, body: body.replace(b"BAD", b"bad", 1)) as url:
        result = run(source=url, code=3)
    assert result["copied"] == result["failed"] == 2 and all("damaged" in reason for reason in result["reasons"])
    assert [row["size"] for row in history(new, f"{name}-copy")] == [4, 5]
    assert new.get(f"/{name}-copy?uploads").texts("Upload") == []
    assert run() == {"copied": 3, "removed": 1, "unchanged": 2}
    assert [row["etag"] for row in history(new, f"{name}-copy")] == [row["etag"] for row in history(old, name)]


def test_a_truncated_response_is_retried(cluster, old, new, name, run):
    body, cuts = os.urandom(MIB), [1000, 500_000]
    ok(old.put(f"/{name}/key", body))
    with faulty_source(cluster.address, lambda _, data: data[: cuts.pop()] if data == body and cuts else data) as url:
        assert run(source=url) == {"copied": 1}
    assert new.get(f"/{name}-copy/key").body == body and not cuts


def test_an_object_that_a_listing_omits_is_not_deleted(cluster, old, new, name, run):
    ok(old.put(f"/{name}/key", b"1"))
    run()
    with faulty_source(cluster.address, lambda _, body: body.replace(b"Contents>", b"Omission>")) as url:
        assert run(source=url) == {}
    assert new.keys(f"/{name}-copy") == ["key"]


def test_an_object_with_a_customer_key_is_reported(old, new, name, run):
    prefix = "x-amz-server-side-encryption-customer-"
    key = {"algorithm": "AES256", "key": "A" * 43 + "=", "key-md5": "cLyPS3KoaSFGi/joRB3OUQ=="}
    ok(old.put(f"/{name}/key", b"1", {prefix + name: value for name, value in key.items()}))
    (reason,) = run.rehearsed(code=3)["reasons"]
    assert reason.startswith("key: the source refused to read")


def test_websites_redirects_and_storage_classes_are_kept(old, new, name, run):
    website = "<WebsiteConfiguration><IndexDocument><Suffix>index.html</Suffix></IndexDocument></WebsiteConfiguration>"
    headers = {"x-amz-storage-class": "STANDARD_IA", "x-amz-website-redirect-location": "/other"}
    put_setting(old, f"/{name}?website", website)
    ok(old.put(f"/{name}/single", b"1", headers))
    put_parts(old, f"/{name}/parts", [b"1"], headers)
    assert run.rehearsed() == {"copied": 2}
    assert new.get(f"/{name}-copy?website").texts("IndexDocument/Suffix") == ["index.html"]
    for key in ("single", "parts"):
        assert headers.items() <= new.head(f"/{name}-copy/{key}").headers.items()


def test_an_empty_last_part_and_gaps_keep_the_etag(old, new, name, run):
    put_parts(old, f"/{name}/parts", {2: os.urandom(5 * MIB), 4: os.urandom(5 * MIB + 1), 9: b""})
    assert run() == {"copied": 1}
    assert history(new, f"{name}-copy") == history(old, name)


@pytest.mark.parametrize(
    ("asked", "result"),
    [("AES256", "requested"), ("aws:kms missing", "KMS.NotFoundException"), ("aws:kms a b", "InvalidArgument")],
)
def test_the_cluster_tells_only_a_reader_of_the_account_whether_it_has_a_key(cluster, asked, result):
    header = "x-objstore-check-encryption"
    with closing(Swift(cluster.auth_url, {"owner": (NEW, KEY)})) as swift:
        assert swift.owner.head(headers={header: asked}).headers[header].split()[0] == result
    connection = HTTPConnection(*cluster.address)
    with closing(connection):
        connection.request("HEAD", "/v1/AUTH_new", headers={header: asked})
        response = connection.getresponse()
        assert (response.status, response.getheader(header)) == (401, None)


def test_a_source_without_part_numbers_is_copied_by_ranges(cluster, old, new, name, run):
    body = os.urandom(5 * MIB + 3)
    put_parts(old, f"/{name}/parts", [body[:-3], body[-3:]])
    with faulty_source(cluster.address, lambda _, body: body, hidden="x-amz-mp-parts-count") as url:
        assert run(source=url) == {"copied": 1}
    assert new.get(f"/{name}-copy/parts").body == body
    assert run() == {"unchanged": 1}


def test_a_terminal_shows_a_progress_display(cluster, old, name, tmp_path):
    ok(old.put(f"/{name}"))
    ok(old.put(f"/{name}/key", b"12345"))
    importer = Importer(cluster, cluster.endpoint, tmp_path)
    leader, follower = os.openpty()
    with open(leader, "rb", 0) as screen, open(follower, "wb", 0) as terminal:
        command = importer.command(f"{name}={name}-copy")
        done = subprocess.run(command, env=os.environ | importer.environ, stdout=subprocess.PIPE, stderr=terminal)
        assert done.returncode == 0 and b"1 copied (5 B" in done.stdout
        terminal.write(b"end")
        assert b"/1 files" in screen.read(4096)
