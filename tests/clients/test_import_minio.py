"""`objstore import` from a real MinIO."""

import itertools
import json
import os
import signal
import subprocess
import threading
import time

import pytest

from objstore.cli.importing.runs import INCOMPLETE
from objstore.runtime.minio_bodies import BodyAlgorithm, encrypt_body
from tests.clients import tools
from tests.clients.machine import MC
from tests.clients.test_first_pages import MINIO
from tests.s3.client import quoted
from tests.s3.minio import KMS_KEY, running_minio
from tests.support.cluster import until
from tests.support.iam import allow, policy
from tests.support.importing import (
    HOLD,
    KEY,
    LIFECYCLE,
    NEW,
    OLD,
    RETENTION,
    VERSIONING,
    Importer,
    history,
    import_cluster,
    lock_of,
    ok,
    put_parts,
    put_setting,
    s3_client,
    without_times,
)

pytestmark = [pytest.mark.cluster, pytest.mark.long]
MIB = 1 << 20
TAGS = "<Tagging><TagSet><Tag><Key>state</Key><Value>{}</Value></Tag></TagSet></Tagging>"
ODD_KEYS = ("a b+c%2F&=?.txt", "é/日本語", "folder/", "folder-x", " lead and trail ", "line\nbreak")
_numbers = itertools.count()


@pytest.fixture(scope="module")
def stores(tmp_path_factory):
    program, drive = tools.from_conda_forge("minio", MINIO), tmp_path_factory.mktemp("minio")
    with running_minio(str(program), drive, ("root", KEY), "localhost") as address:
        with import_cluster(tmp_path_factory.mktemp("new") / "cluster", nodes=3, replicas=3) as cluster:
            yield address, cluster, drive


@pytest.fixture
def old(stores):
    return s3_client(stores[0], "root")


@pytest.fixture
def new(stores):
    return s3_client(stores[1].address, NEW)


@pytest.fixture
def run(stores, tmp_path):
    return Importer(stores[1], "http://{}:{}".format(*stores[0]), tmp_path, "root")


@pytest.fixture
def bucket(old):
    name = f"bucket-{next(_numbers)}"
    ok(old.put(f"/{name}"))
    return name


def next_second():
    """Waits until a copy that lost its time would show another one."""
    second = int(time.time())
    until(lambda: time.time() > second + 1, "the next second")


def test_objects_keep_their_etags_times_metadata_and_tags(old, new, run, bucket):
    headers = {"content-type": "text/x-tale", "cache-control": "max-age=3", "content-encoding": "gzip"}
    headers |= {"x-amz-meta-with_underscore": "a  b", "x-amz-tagging": "k=v%20w&empty="}
    for key in ODD_KEYS:
        ok(old.put(f"/{bucket}/{quoted(key)}", b"" if key.endswith("/") else key.encode(), headers))
    ok(old.put(f"/{bucket}/streamed", os.urandom(3 * MIB)))
    ok(old.put(f"/{bucket}/sse", b"secret", {"x-amz-server-side-encryption": "AES256"}))
    ok(old.put(f"/{bucket}/summed", b"hello", {"x-amz-checksum-crc32": "NhCmhg=="}))
    put_parts(old, f"/{bucket}/parts", [os.urandom(6 * MIB), os.urandom(5 * MIB + 1), b"end"], headers)
    put_parts(old, f"/{bucket}/one-part", [b"only"])
    next_second()
    assert run(bucket, "--dry-run") == {"copied": 11, "dry_run": True}
    assert new.head(f"/{bucket}").status == 404
    assert run(bucket) == {"copied": 11}
    assert history(new, bucket) == history(old, bucket)
    assert (
        new.get(f"/{bucket}/summed", {"x-amz-checksum-mode": "ENABLED"}).headers["x-amz-checksum-crc32"] == "NhCmhg=="
    )
    assert run(bucket) == {"unchanged": 11}

    ok(old.put(f"/{bucket}/streamed", b"replaced"))
    ok(old.delete(f"/{bucket}/parts"))
    next_second()
    assert run(bucket) == {"copied": 1, "removed": 1, "unchanged": 9}
    assert history(new, bucket) == history(old, bucket)


def test_an_object_whose_metadata_requests_an_extraction_is_copied_as_it_is(old, new, run, bucket):
    put_parts(old, f"/{bucket}/parts.tar", [bytes(1024)], {"x-amz-meta-snowball-auto-extract": "true"})
    ok(old.put(f"/{bucket}/whole.tar", bytes(1024), {"x-amz-meta-snowball-auto-extract": "True"}))
    assert run(bucket) == {"copied": 2}
    assert history(new, bucket) == history(old, bucket)


def test_versions_and_delete_markers_keep_their_order_and_follow_changes(old, new, run, bucket, tmp_path):
    ok(old.put(f"/{bucket}/a", b"before versioning"))
    put_setting(old, f"/{bucket}?versioning", VERSIONING.format("Enabled"))
    ids = [ok(old.put(f"/{bucket}/a", b"same")).headers["x-amz-version-id"] for _ in range(3)]
    ok(old.delete(f"/{bucket}/a"))
    put_parts(old, f"/{bucket}/a", [os.urandom(5 * MIB), b"end"])
    ok(old.put(f"/{bucket}/b", b"hidden"))
    marker = ok(old.delete(f"/{bucket}/b")).headers["x-amz-version-id"]
    next_second()
    assert run(bucket, "--version-map", tmp_path / "map") == {"copied": 8}
    assert history(new, bucket) == history(old, bucket)
    mapped = {row["source_id"]: row["id"] for row in map(json.loads, (tmp_path / "map").read_text().splitlines())}
    assert len(mapped) == 8 and new.get(f"/{bucket}/a?versionId={mapped['null']}").body == b"before versioning"

    ok(old.delete(f"/{bucket}/a?versionId={ids[1]}"))
    ok(old.delete(f"/{bucket}/b?versionId={marker}"))
    put_setting(old, f"/{bucket}/a?tagging&versionId={ids[0]}", TAGS.format("changed"))
    put_setting(old, f"/{bucket}?versioning", VERSIONING.format("Suspended"))
    ok(old.put(f"/{bucket}/a", b"a new null version"))
    assert run.rehearsed(bucket) == {"copied": 1, "removed": 3, "updated": 1, "unchanged": 5}
    assert history(new, bucket) == history(old, bucket)
    assert new.get(f"/{bucket}/b").body == b"hidden"
    assert new.get(f"/{bucket}?versioning").texts("Status") == ["Suspended"]


def test_settings_are_copied_and_lifecycle_rules_wait_for_the_final_pass(old, new, run, bucket, stores):
    statement = {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"]}
    public = {
        "ID": "public",
        "Version": "2012-10-17",
        "Statement": [statement | {"Resource": [f"arn:aws:s3:::{bucket}/*"]}],
    }
    encryption = (
        "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256"
        "</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
    )
    settings = {"policy": json.dumps(public), "lifecycle": LIFECYCLE, "tagging": TAGS.format("x")}
    for name, body in (settings | {"encryption": encryption}).items():
        put_setting(old, f"/{bucket}?{name}", body)
    ok(old.put(f"/{bucket}/page", b"public"))
    names = f"{bucket}=renamed"
    code, output, _ = run.text(names)
    assert code == 0 and output.startswith("renamed: 1 copied (6 B") and "--final" in output
    assert stores[1].raw_request("GET", "/renamed/page")[0] == 200
    assert new.get("/renamed?tagging").texts("TagSet/Tag/Value") == ["x"]
    assert b"AES256" in new.get("/renamed?encryption").body
    assert new.get("/renamed?lifecycle").status == 404
    ok(old.delete(f"/{bucket}?policy"))
    assert run(names, "--final") == {"unchanged": 1}
    assert new.get("/renamed?lifecycle").texts("Rule/ID") == ["old"]
    assert new.get("/renamed?policy").status == 404

    ok(new.delete("/renamed/page"))
    assert run.text(names)[1].startswith("renamed: complete\n")
    assert new.get("/renamed/page").status == 404


def test_an_unknown_kms_key_is_reported_and_the_object_stays_encrypted(old, new, run, bucket):
    kms = {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": KMS_KEY}
    ok(old.put(f"/{bucket}/single", b"secret", kms))
    put_parts(old, f"/{bucket}/parts", [b"x" * 5 * MIB, b"end"], kms)
    for expected in ("copied", "unchanged"):
        result = run(bucket, code=3)
        assert result[expected] == 2 and all("encrypted with SSE-S3" in reason for reason in result["reasons"])
    got = new.get(f"/{bucket}/single")
    assert (got.body, got.headers["x-amz-server-side-encryption"]) == (b"secret", "AES256")
    assert new.get(f"/{bucket}/parts").body == b"x" * 5 * MIB + b"end"


ODD_PARTS = {
    "empty-end": {1: 5 * MIB, 2: 5 * MIB + 1, 3: 0},
    "gaps": {2: 5 * MIB, 5: 5 * MIB + 1, 9: 3},
    "one-gap": {1: 5 * MIB, 3: 5 * MIB + 1, 4: 3},
    "gap-and-empty-end": {1: 5 * MIB, 7: 0},
    "tens": {10: 5 * MIB, 20: 5 * MIB, 30: 5 * MIB, 40: 1},
    "only-empty": {4: 0},
}


@pytest.mark.parametrize("user", ["root", "restricted"], ids=["by attributes", "by part numbers"])
def test_multipart_objects_with_gaps_or_an_empty_last_part_keep_their_etags(
    old, new, run, bucket, user, restricted_user
):
    for key, sizes in ODD_PARTS.items():
        put_parts(old, f"/{bucket}/{key}", {number: os.urandom(size) for number, size in sizes.items()})
    run.user = user
    result = run(bucket, code=0 if user == "root" else 3)
    assert result["copied"] == len(ODD_PARTS) and "failed" not in result
    assert history(new, bucket) == history(old, bucket)


def test_encrypted_objects_with_gaps_and_an_empty_last_part_are_copied(old, new, run, bucket):
    parts = {2: os.urandom(5 * MIB), 5: os.urandom(6 * MIB), 9: b""}
    put_parts(old, f"/{bucket}/key", parts, {"x-amz-server-side-encryption": "AES256"})
    assert run(bucket) == {"copied": 1}
    assert new.get(f"/{bucket}/key").body == b"".join(parts.values())


@pytest.mark.parametrize("is_versioned", [False, True])
def test_keys_that_an_object_hides_are_found_and_copied(old, new, run, bucket, is_versioned):
    if is_versioned:
        put_setting(old, f"/{bucket}?versioning", VERSIONING.format("Enabled"))
    listed, hidden = (
        ["a", "d/[.]*", "e\\f", "x/changed", "x/deleted", "x/same"],
        ["a/b", "a/c/d", "a/c/e/", "d/[.]*/g", "e\\f/h"],
    )
    for key in listed + hidden:
        ok(old.put(f"/{bucket}/{quoted(key)}", b"" if key.endswith("/") else b"1"))
    assert old.keys(f"/{bucket}") == listed
    result = run.rehearsed(bucket, code=INCOMPLETE if is_versioned else 0)
    assert result["copied"] == 11 and new.keys(f"/{bucket}") == sorted(listed + hidden)
    assert any("a/b: only the current version" in each for each in result.get("reasons", ())) == is_versioned


def test_a_copied_key_that_becomes_hidden_is_still_followed(old, new, run, bucket):
    for key in ("x/changed", "x/deleted", "x/same"):
        ok(old.put(f"/{bucket}/{key}", b"1"))
    assert run(bucket) == {"copied": 3}
    ok(old.put(f"/{bucket}/x", b"hides"))
    ok(old.put(f"/{bucket}/x/changed", b"2"))
    ok(old.delete(f"/{bucket}/x/deleted"))
    run(bucket, "--final")
    assert "the object x hides keys" in run.notices and new.get(f"/{bucket}/x/changed").body == b"2"
    assert new.keys(f"/{bucket}") == ["x", "x/changed", "x/same"]


def test_an_import_that_may_not_search_for_hidden_keys_needs_their_names(old, new, run, bucket, stores):
    for key in ("a", "a/b"):
        ok(old.put(f"/{bucket}/{key}", b"1"))
    user = encrypt_body(KEY, json.dumps({"secretKey": KEY, "status": "enabled"}).encode(), BodyAlgorithm.PBKDF2_AES)
    ok(old.put("/minio/admin/v3/add-user?accessKey=plain", user))
    ok(old.put("/minio/admin/v3/set-user-or-group-policy?policyName=readwrite&userOrGroup=plain&isGroup=false"))
    run.user = "plain"
    (reason,) = run(bucket, code=INCOMPLETE)["reasons"]
    assert "--hidden-keys" in reason

    found = subprocess.run(
        ["find", ".", "-name", "xl.meta", "-printf", r"%h\n"], cwd=stores[2] / "drive", capture_output=True, check=True
    )
    (run.home / "keys").write_bytes(found.stdout)
    assert run.rehearsed(bucket, "--hidden-keys", run.home / "keys")["copied"] == 1
    assert new.keys(f"/{bucket}") == ["a", "a/b"]
    ok(old.delete("/minio/admin/v3/remove-user?accessKey=plain"))


def test_the_dry_run_reports_what_the_import_then_refuses(old, new, run, stores):
    prefix = "x-amz-server-side-encryption"
    kms = {prefix: "aws:kms", f"{prefix}-aws-kms-key-id": KMS_KEY}
    encryption = (
        "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms</SSEAlgorithm>"
        f"<KMSMasterKeyID>{KMS_KEY}</KMSMasterKeyID></ApplyServerSideEncryptionByDefault></Rule>"
        "</ServerSideEncryptionConfiguration>"
    )
    all_versions = LIFECYCLE.replace(b"</Days>", b"</Days><ExpiredObjectAllVersions>true</ExpiredObjectAllVersions>")
    names = ("odd-objects", "odd-settings", "xn--odd-name", "taken", "blocked")
    for name in names:
        ok(old.put(f"/{name}"))
    put_setting(old, "/odd-objects?versioning", VERSIONING.format("Enabled"))
    for headers in ({}, kms, {"x-amz-tagging": "aws:reserved=1"}):
        ok(old.put("/odd-objects/key", b"1", headers))
    put_parts(old, "/odd-objects/parts", [b"1"], {"x-amz-tagging": "aws:reserved=1"})
    ok(old.delete("/odd-objects/parts"))
    put_setting(old, "/odd-settings?encryption", encryption)
    put_setting(old, "/odd-settings?lifecycle", all_versions)
    put_setting(old, "/odd-settings?tagging", TAGS.format("x").replace("state", "aws:state"))
    unknown = {"StringEquals": {"ldap:user": "ann"}}
    reading = allow("s3:GetObject", "arn:aws:s3:::odd-settings/*", Principal="*", Condition=unknown)
    put_setting(old, "/odd-settings?policy", policy(reading))
    put_setting(old, "/blocked?policy", policy(allow("s3:GetObject", "arn:aws:s3:::blocked/*", Principal="*")))
    ok(s3_client(stores[1].address, OLD).put("/taken"))
    ok(new.put("/blocked"))
    block = "<BlockPublicPolicy>true</BlockPublicPolicy>"
    put_setting(
        new, "/blocked?publicAccessBlock", f"<PublicAccessBlockConfiguration>{block}</PublicAccessBlockConfiguration>"
    )

    before = ok(new.get("/")).texts("Buckets/Bucket/Name")
    run(*names, "--dry-run", code=3)
    assert ok(new.get("/")).texts("Buckets/Bucket/Name") == before and not list(run.home.rglob("*.db"))
    reasons = "\n".join(run.rehearsed(*names, code=3)["reasons"])
    for expected in (
        "InvalidBucketName", "BucketAlreadyExists", "setting encryption", "setting lifecycle", "setting tagging",
        "MalformedPolicy", "Public policies are blocked", "key: Tag keys", "parts: Tag keys", "encrypted with SSE-S3",
    ):  # fmt: skip
        assert expected in reasons
    assert "\n".join(run.rehearsed(*names, code=3)["reasons"]) == reasons


def test_a_killed_import_resumes_without_duplicates(old, new, run, bucket):
    put_setting(old, f"/{bucket}?versioning", VERSIONING.format("Enabled"))
    for number in range(160):
        target = f"/{bucket}/key-{number % 8}"
        ok(old.delete(target) if number % 7 == 6 and number > 8 else old.put(target, b"the same body"))
    put_parts(old, f"/{bucket}/big", [os.urandom(5 * MIB) for _ in range(4)])

    def copied():
        page = new.get(f"/{bucket}?versions")
        return len(page.texts("*/VersionId"))

    for least in (1, 30, 60, 90):
        with subprocess.Popen(run.command(bucket), env=os.environ | run.environ) as process:
            until(lambda least=least: copied() >= least, "more versions are copied")
            process.kill()
    assert set(run(bucket, "--final")) <= {"copied", "unchanged"}
    assert history(new, bucket) == history(old, bucket)
    # An upload stays only if the import was killed before it learned the id, and therefore before it sent a part.
    for upload_id in new.get(f"/{bucket}?uploads").texts("Upload/UploadId"):
        assert ok(new.get(f"/{bucket}/big?uploadId={upload_id}")).texts("Part") == []


def test_following_a_busy_source_ends_with_an_exact_copy(old, new, run, bucket, tmp_path):
    is_done = threading.Event()

    def write():
        for number in itertools.takewhile(lambda _: not is_done.wait(0.02), itertools.count()):
            target = f"/{bucket}/key-{number % 13}"
            ok(old.delete(target) if number % 5 == 0 else old.put(target, os.urandom(number % 3 * 50_000)))

    writer, log = threading.Thread(target=write), tmp_path / "log"
    command = run.command(bucket, "--follow", "--interval", "1")
    with log.open("w") as file, subprocess.Popen(command, env=os.environ | run.environ, stdout=file) as process:
        writer.start()
        try:
            until(lambda: log.read_text().count("Total") >= 4, "four passes")
            code, _, errors = run.text(bucket)
            assert code == 1 and "another import is using this file" in errors
        finally:
            process.send_signal(signal.SIGINT)
            is_done.set()
            writer.join()
    assert process.returncode == 130
    run(bucket, "--final")
    assert without_times(history(new, bucket)) == without_times(history(old, bucket))


def test_wrong_credentials_and_missing_buckets_are_named(run):
    assert run("missing", code=3)["reasons"] == [": The specified bucket does not exist (NoSuchBucket)"]
    run.user = "stranger"
    assert run.text() == (1, "", f"objstore: cannot read from {run.source}: the source does not know the access key\n")


LOCK = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention><Mode>COMPLIANCE"
    "</Mode><Days>1</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
)


def test_locks_are_copied_and_followed_and_the_default_retention_comes_last(old, new, run):
    ok(old.put("/locked", headers={"x-amz-bucket-object-lock-enabled": "true"}))
    keys = ("free", "extended", "shortened", "held", "released", "deleted")
    ids = {key: ok(old.put(f"/locked/{key}", b"1")).headers["x-amz-version-id"] for key in keys}
    put_parts(old, "/locked/parts", [os.urandom(5 * MIB), b"end"])
    for key in ("extended", "parts"):
        put_setting(old, f"/locked/{key}?retention", RETENTION.format("COMPLIANCE", 2090))
    for key in ("shortened", "deleted"):
        put_setting(old, f"/locked/{key}?retention", RETENTION.format("GOVERNANCE", 2090))
    for key in ("released", "deleted"):
        put_setting(old, f"/locked/{key}?legal-hold", HOLD.format("ON"))
    put_setting(old, "/locked?object-lock", LOCK)
    next_second()

    def assert_equal():
        assert history(new, "locked") == history(old, "locked")
        for key in old.keys("/locked"):
            assert lock_of(new, f"/locked/{key}") == lock_of(old, f"/locked/{key}"), key

    assert run("locked", "--dry-run") == {"copied": 7, "dry_run": True}
    assert run("locked") == {"copied": 7}
    assert_equal()
    assert b"DefaultRetention" not in ok(new.get("/locked?object-lock")).body
    copy = new.head("/locked/parts").headers["x-amz-version-id"]
    assert new.delete(f"/locked/parts?versionId={copy}").status == 403

    bypass = {"x-amz-bypass-governance-retention": "true"}
    put_setting(old, "/locked/extended?retention", RETENTION.format("COMPLIANCE", 2091))
    put_setting(old, "/locked/shortened?retention", RETENTION.format("GOVERNANCE", 2080), bypass)
    for key, status in (("held", "ON"), ("released", "OFF"), ("deleted", "OFF")):
        put_setting(old, f"/locked/{key}?legal-hold", HOLD.format(status))
    ok(old.delete(f"/locked/deleted?versionId={ids['deleted']}", bypass))
    assert run.rehearsed("locked") == {"updated": 4, "removed": 1, "unchanged": 6}
    assert_equal()

    # An original time neither shortens the default retention nor replaces a locked version.
    ok(new.put("/locked/later", b"1", {"x-amz-objstore-modified": "1500000000"}))
    assert lock_of(new, "/locked/later")[1] > time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime())
    assert new.put("/locked/later", b"2", {"x-amz-objstore-modified": "1500000000"}).status == 412
    ok(new.put("/locked/later", b"3", {"x-amz-objstore-modified": "1400000000"}))
    assert new.get("/locked/later?versionId=1500000000.00000").body == b"1"


@pytest.fixture(scope="module")
def restricted_user(stores, tmp_path_factory):
    """A user of MinIO who may read everything except locks, the configuration of object lock, and attributes."""
    home = tmp_path_factory.mktemp("mc")
    hidden = ["s3:GetObjectRetention", "s3:GetObjectLegalHold", "s3:GetBucketObjectLockConfiguration"]
    hidden += ["s3:GetObjectAttributes", "s3:GetObjectVersionAttributes"]
    everything = "arn:aws:s3:::*"
    (home / "policy").write_text(policy(allow("s3:*", everything), allow(hidden, everything, Effect="Deny")))
    environ = {"HOME": str(home), "MC_UPDATE": "off", "MC_HOST_old": "http://root:{}@{}:{}".format(KEY, *stores[0])}
    for arguments in (
        ("user", "add", "old", "restricted", KEY),
        ("policy", "create", "old", "no-locks", home / "policy"),
        ("policy", "attach", "old", "no-locks", "--user", "restricted"),
    ):
        subprocess.run([tools.from_conda_forge("mc", MC), "admin", *arguments], env=environ, check=True)
    return "restricted"


def test_locks_that_the_key_cannot_read_are_reported_and_never_lifted(old, new, run, restricted_user):
    ok(old.put("/hidden", headers={"x-amz-bucket-object-lock-enabled": "true"}))
    ok(old.put("/hidden/key", b"1"))
    put_setting(old, "/hidden/key?retention", RETENTION.format("GOVERNANCE", 2090))
    put_setting(old, "/hidden/key?legal-hold", HOLD.format("ON"))
    put_setting(old, "/hidden?lifecycle", LIFECYCLE)
    for user, arguments in ((restricted_user, ["--final"]), ("root", []), (restricted_user, ["--recheck"])):
        run.user = user
        result = run("hidden", *arguments, code=0 if user == "root" else 3)
        if user != "root":
            assert "its legal-hold was not copied" in result["reasons"][-1]
            assert "its retention was not copied" in result["reasons"][-1]
        assert new.get("/hidden?lifecycle").status == 404
    assert lock_of(new, "/hidden/key") == ("GOVERNANCE", "2090-01-01T00:00:00", True)
