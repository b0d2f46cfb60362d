"""`objstore import` from drives that a real MinIO has written, compared with what MinIO serves from them."""

import hashlib
import itertools
import json
import shutil
import time
import tracemalloc
from contextlib import closing
from dataclasses import astuple, replace

import pytest

from objstore.client.account import Account
from objstore.client.login import ExistingToken
from objstore.client.s3 import S3Client, S3Credentials
from objstore.client.session import Session
from objstore.migrate.importing.drives.identities import drive_identities
from objstore.migrate.importing.drives.volume import MinioVolume
from objstore.migrate.importing.identities.stores import source_identities
from objstore.migrate.importing.minio_admin import MinioAdmin
from tests.clients.test_import_identities import Store
from tests.s3.minio import KMS_KEY
from tests.support.cluster import objstore, until
from tests.support.iam import allow, deny
from tests.support.importing import (
    KEY,
    LIFECYCLE,
    NEW,
    VERSIONING,
    Importer,
    history,
    import_cluster,
    lock_of,
    ok,
    put_parts,
    put_setting,
    s3_client,
)
from tests.support.minio_drives import (
    CHECKSUMS,
    FOUR,
    MIB,
    ONE,
    TAGS,
    Volume,
    checksum_header,
    content,
    fill,
    flip,
    histories,
)

pytestmark = [pytest.mark.cluster, pytest.mark.long]
BIG = f"size-{2 * MIB + 333_333}"
_numbers = itertools.count()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with import_cluster(tmp_path_factory.mktemp("new") / "cluster") as found:
        yield found


class DriveImporter:
    """Imports buckets under names that no other test uses."""

    def __init__(self, cluster, home):
        self.suffix, self.new = f"-{next(_numbers)}", s3_client(cluster.address, NEW)
        self.importer = Importer(cluster, "", home)

    def __call__(self, volume, *buckets, flags=("--final",), code=0):
        self.importer.source = volume.source
        return self.importer(*(f"{name}={name}{self.suffix}" for name in buckets), *flags, code=code)

    def history(self, bucket):
        return history(self.new, bucket + self.suffix)

    def get(self, bucket, rest, headers=None):
        return self.new.get(f"/{bucket}{self.suffix}{rest}", headers)


@pytest.fixture
def run(cluster, tmp_path):
    return DriveImporter(cluster, tmp_path)


def filled(folder, pattern):
    """Returns a volume, the histories that MinIO served, and the identities that it exported."""
    volume = Volume(folder, pattern)
    with volume.served() as minio:
        served, store = fill(minio), Store(minio.address, "root", folder / "mc")
        put_setting(minio, "/plain?lifecycle", LIFECYCLE)
        put_setting(minio, "/plain?tagging", TAGS.format("x"))
        store.mc("quota set @/plain --size 1GiB")
        store.mc("anonymous set download @/versions")
        store.mc("retention set --default governance 3d @/locks")
        store.add_policy("no-parts", deny("s3:GetObject", "arn:aws:s3:::*/parts"))
        store.add_user("ann", "readonly", "no-parts")
        store.add_user("bob")
        store.mc("admin user disable @ bob")
        store.mc("admin group add @ team ann bob")
        store.mc("admin policy attach @ --group team writeonly")
        limit = store.file(allow("s3:GetObject", "arn:aws:s3:::*/sha*"))
        store.add_key("ann", "anns-key", "--policy", limit, "--name", "app", "--description", "An application")
        store.add_key("root", "roots-key")
        with closing(Session(ExistingToken("http://{}:{}".format(*minio.address), ""))) as session:
            admin = MinioAdmin(S3Client(Account(session), [S3Credentials("root", KEY)]))
            return volume, served, source_identities(admin, time.time())


@pytest.fixture(scope="module")
def one(tmp_path_factory):
    return filled(tmp_path_factory.mktemp("one"), ONE)


@pytest.fixture(scope="module")
def four(tmp_path_factory):
    return filled(tmp_path_factory.mktemp("four"), FOUR)


@pytest.mark.parametrize("kind", ["one", "four"])
def test_the_copy_equals_what_minio_serves_and_the_drives_are_unchanged(request, run, kind):
    volume, served, _ = request.getfixturevalue(kind)
    before, count = volume.fingerprint(), sum(map(len, served.values()))
    assert run(volume, *served, flags=["--dry-run"]) == {"copied": count, "dry_run": True}
    assert run(volume, *served, flags=[]) == {"copied": count}
    assert run(volume, *served) == {"unchanged": count}
    assert volume.fingerprint() == before
    assert histories(run.new, run.suffix) == served
    for algorithm in CHECKSUMS:
        headers = run.get("plain", f"/{algorithm}", {"x-amz-checksum-mode": "ENABLED"}).headers
        assert checksum_header(algorithm, b"hello").items() <= dict(headers).items()
    locks = [lock_of(run.new, f"/locks{run.suffix}/{key}") for key in ("held", "retained", "free")]
    assert locks == [("", "", True), ("GOVERNANCE", "2099-01-01T00:00:00", False), ("", "", False)]
    assert run.get("locks", "?object-lock").texts("Rule/DefaultRetention/Days") == ["3"]
    assert run.get("plain", "?lifecycle").texts("Rule/ID") == ["old"]
    assert run.get("plain", "?tagging").texts("TagSet/Tag/Value") == ["x"]
    assert run.importer.cluster.raw_request("GET", f"/versions{run.suffix}/a")[0] == 200
    assert "1 GiB" in objstore("bucket", "show", f"plain{run.suffix}", environ=run.importer.environ)[1]


@pytest.mark.parametrize("kind", ["one", "four"])
def test_the_identities_equal_those_that_minio_exports(request, kind):
    volume, _, exported = request.getfixturevalue(kind)
    found = drive_identities(MinioVolume.open(volume.drives, pytest.fail), "root", time.time())
    assert len(found.users) == len(found.service_accounts) == 2 and found == exported
    for table in ("users", "service_accounts"):  # A comparison of entries ignores their secrets.
        secrets = [{name: astuple(each)[-1] for name, each in getattr(it, table).items()} for it in (found, exported)]
        assert secrets[0] == secrets[1]


def test_keys_keep_working_and_the_root_users_need_its_name(one, run, cluster):
    importer, store = replace(run.importer, source=one[0].source), Store(cluster.address, NEW, None)
    (reason,) = importer("--identities", "yes", code=3)["reasons"]
    assert reason.startswith("service account roots-key: its parent root is not a user")
    environ = importer.environ | {"MINIO_ROOT_USER": "root"}
    assert objstore("import", importer.source, "--identities", "yes", environ=environ)[0] == 0
    for name, readable in {"ann": "sha1 crc32", "anns-key": "sha1", "roots-key": "sha1 crc32 parts", "bob": ""}.items():
        assert [key for key in ("sha1", "crc32", "parts") if store.reads(name, f"/plain/{key}")] == readable.split()


@pytest.mark.parametrize("lost", [(0, 1), (0, 2), (1, 2), (3,)], ids=str)
def test_parity_takes_the_place_of_missing_drives(four, run, lost):
    volume, served, _ = four
    left = replace(volume, pattern=" ".join(f"d{number + 1}" for number in (3, 2, 1, 0) if number not in lost))
    run(left, *served)
    assert f"has only {4 - len(lost)} of its 4 drives" in run.importer.notices
    assert histories(run.new, run.suffix) == served


@pytest.mark.parametrize("damaged", [0, 1])
def test_parity_takes_the_place_of_damaged_files_beside_a_missing_drive(four, run, tmp_path, damaged):
    volume, served = four[0].copied_to(tmp_path / "copy"), four[1]
    shutil.rmtree(volume.drives[2])
    bucket = volume.drives[damaged] / "plain"
    for path in bucket.glob("*/*/part.*"):
        flip(path, -2)
    next(bucket.glob("size-131073/xl.meta")).write_bytes(b"")
    flip(bucket / "sha1/xl.meta", 60)
    flip(bucket / "sha256/xl.meta")
    next(bucket.glob(f"size-{MIB}/*/part.1")).write_bytes(b"truncated")
    shutil.rmtree(bucket / "folder")
    flip(volume.drives[damaged] / ".minio.sys/buckets/plain/.metadata.bin/xl.meta", -9)
    run(volume, "plain")
    assert run.history("plain") == served["plain"]


def test_damage_beyond_repair_is_reported_and_never_copied(one, run, tmp_path):
    volume = one[0].copied_to(tmp_path / "one")
    bucket = volume.drives[0] / "plain"
    flip(next(bucket.glob(f"{BIG}/*/part.1")))
    flip(next(bucket.glob("parts/*/part.7")))
    flip(next(bucket.glob("one-part/*/part.1")))
    flip(bucket / "sha1/xl.meta", 60)
    (bucket / "crc32/xl.meta").rename(bucket / "crc32/xl.json")
    next(bucket.glob(f"size-{MIB}/*/part.1")).unlink()
    reasons = dict(each.split(": ", 1) for each in run(volume, "plain", code=3)["reasons"])
    assert reasons.keys() == {BIG, "parts", "one-part", "sha1", "crc32", f"size-{MIB}"}
    assert "before 2022" in reasons.pop("crc32") and all("damaged" in each for each in reasons.values())
    assert run.history("plain") == [row for row in one[1]["plain"] if row["key"] not in (*reasons, "crc32")]
    assert run(one[0], "plain")["copied"] == 6  # The import has not ended, so intact drives complete it.
    assert run.history("plain") == one[1]["plain"]


def test_an_intact_shard_on_the_wrong_drive_never_gives_a_wrong_body(four, run, tmp_path):
    volume = four[0].copied_to(tmp_path / "copy")
    first, *others = (next(drive.glob("plain/size-1048576/*/part.1")) for drive in volume.drives)
    for path in others[:2]:
        shutil.copyfile(first, path)
    assert run(volume, "plain", code=3)["reasons"] == [
        "size-1048576: its body is damaged: the shards of part 1 do not belong together"
    ]


def test_a_copy_is_not_removed_when_its_original_becomes_unreadable(one, run, tmp_path):
    volume = one[0].copied_to(tmp_path / "one")
    run(volume, "versions", flags=[])
    flip(volume.drives[0] / "versions/a/xl.meta", 60)
    assert run(volume, "versions", code=3)["reasons"] == ["a: its xl.meta is damaged"]
    assert run.history("versions") == one[1]["versions"]


def test_no_older_version_is_current_while_the_newest_is_left_out(run, tmp_path):
    volume = Volume(tmp_path / "minio")
    with volume.served(MINIO_KMS_SECRET_KEY=f"{KMS_KEY}:{'A' * 43}=") as minio:
        ok(minio.put("/versions"))
        put_setting(minio, "/versions?versioning", VERSIONING.format("Enabled"))
        old = {key: ok(minio.put(f"/versions/{key}", b"old")) for key in ("damaged", "encrypted")}
        ok(minio.put("/versions/damaged", content(200_000)))
        ok(minio.put("/versions/encrypted", b"new", {"x-amz-server-side-encryption": "AES256"}))
        served = history(minio, "versions")
    flip(part := next(volume.drives[0].glob("versions/damaged/*/part.1")))
    for _ in range(2):
        assert len(run(volume, "versions", code=3)["reasons"]) == 2
        for key, response in old.items():
            assert run.get("versions", f"/{key}").status == 404
            assert run.get("versions", f"/{key}?versionId={response.headers['x-amz-version-id']}").body == b"old"
        assert run.get("versions", "").texts("Contents/Key") == [] and len(run.history("versions")) == 4
    flip(part)
    run(volume, "versions", code=3)
    assert run.history("versions")[:2] == served[:2]
    with volume.served(MINIO_KMS_SECRET_KEY=f"{KMS_KEY}:{'A' * 43}=") as minio:  # This source has another state file.
        importer = replace(run.importer, source="http://{}:{}".format(*minio.address), user="root")
        assert "reasons" not in importer(f"versions=versions{run.suffix}", "--final")
    assert run.history("versions") == served


def test_an_object_whose_successor_is_left_out_is_not_served(run, tmp_path):
    volume = Volume(tmp_path / "minio")
    with volume.served() as minio:
        ok(minio.put("/plain"))
        ok(minio.put("/plain/a", b"old"))
    run(volume, "plain", flags=[])
    with volume.served() as minio:
        ok(minio.put("/plain/a", content(200_000)))
    flip(part := next(volume.drives[0].glob("plain/a/*/part.1")))
    run(volume, "plain", code=3)
    assert run.get("plain", "/a").status == 404
    flip(part)
    run(volume, "plain")
    assert run.get("plain", "/a").body == content(200_000)


def test_a_quorum_decides_against_a_stale_drive_and_an_interrupted_write(four, cluster, tmp_path):
    old, new = four[0], four[0].copied_to(tmp_path / "new")
    with new.served() as minio:
        ok(minio.put(f"/plain/{BIG}", content(300_001)))
        ok(minio.put("/plain/sha1", b"replaced"))
        ok(minio.put("/plain/added", b"added"))
        ok(minio.delete("/plain/sha256"))
        put_setting(minio, "/plain/crc32?tagging", TAGS.format("new"))
        ok(minio.delete("/versions/a"))
        marker = minio.get("/versions", versions="", prefix="b").xml.findtext("DeleteMarker/VersionId")
        ok(minio.delete(f"/versions/b?versionId={marker}"))
        ok(minio.put("/later"))
        served = histories(minio, buckets=("plain", "versions"))
    for drives, expected in (
        ([old.drives[0], *new.drives[1:]], served),
        ([old.drives[0], *new.drives[2:]], served),
        ([new.drives[0], *old.drives[1:]], four[1]),
    ):
        run = DriveImporter(cluster, tmp_path)
        run(replace(old, pattern=" ".join(map(str, drives))), "plain", "versions")
        assert [run.history(name) for name in served] == [expected[name] for name in served]
        assert "remnants" in run.importer.notices
        assert ("later" in MinioVolume.open(drives, print).buckets()) == (expected is served)

    run = DriveImporter(cluster, tmp_path)
    undecided = run(replace(old, pattern=f"d1 {new.drives[1]}"), "plain", code=3)["reasons"]
    assert [each.partition(":")[0] for each in undecided] == ["added", "crc32", "sha1", "sha256", BIG]


def test_what_cannot_be_read_is_named_once_and_before_the_first_copy(run, tmp_path):
    volume = Volume(tmp_path / "minio")
    with volume.served(MINIO_KMS_SECRET_KEY=f"{KMS_KEY}:{'A' * 43}=", MINIO_COMPRESSION_ENABLE="on") as minio:
        ok(minio.put("/mixed"))
        ok(minio.put("/mixed/encrypted", b"secret", {"x-amz-server-side-encryption": "AES256"}))
        ok(minio.put("/mixed/compressed.txt", b"text " * 5000, {"content-type": "text/plain"}))
        ok(minio.put("/mixed/plain", b"readable"))
        Store(minio.address, "root", tmp_path / "mc").add_user("carol")
    importer = replace(run.importer, source=volume.source)
    result = importer("--identities", "yes", code=3)
    assert [each.partition(";")[0] for each in result["reasons"]] == [
        "compressed.txt: it is compressed",
        "encrypted: it is encrypted",
        "identities: MinIO has encrypted them, as it does if it has a KMS",
    ]
    assert [each["type"] for each in importer.events[:3]] == ["problem"] * 3 and result["problems"] == 3
    assert [row["key"] for row in history(run.new, "mixed")] == ["plain"]


def test_tiered_objects_are_named_and_versions_that_await_their_removal_are_gone(run, tmp_path):
    volume, remote = Volume(tmp_path / "minio"), Volume(tmp_path / "remote")
    rule = "<Rule><ID>r</ID><Status>Enabled</Status><Filter/><Transition><Days>0</Days>"
    rule += "<StorageClass>COLD</StorageClass></Transition></Rule>"
    with volume.served() as minio:
        store = Store(minio.address, "root", tmp_path / "mc")
        with remote.served() as other:
            for client, bucket in itertools.product((minio, other), ("tiered", "replicated")):
                ok(client.put(f"/{bucket}"))
                put_setting(client, f"/{bucket}?versioning", VERSIONING.format("Enabled"))
            address = "{}:{}".format(*other.address)
            keys = f"--access-key root --secret-key {KEY}"
            store.mc(f"ilm tier add minio @ COLD --endpoint http://{address} {keys} --bucket tiered")
            store.mc(
                "replicate add @/replicated --priority 1 --remote-bucket", f"http://root:{KEY}@{address}/replicated"
            )
            put_setting(minio, "/tiered?lifecycle", f"<LifecycleConfiguration>{rule}</LifecycleConfiguration>")
            targets = ("/tiered/kept", "/tiered/deleted", "/replicated/deleted")
            ids = [ok(minio.put(target, b"body")).headers["x-amz-version-id"] for target in targets]
            until(lambda: minio.get("/tiered").texts("Contents/StorageClass") == ["COLD"] * 2, "the transitions")
        for target, version in zip(targets[1:], ids[1:], strict=True):
            ok(minio.delete(f"{target}?versionId={version}"))
            assert minio.get(target).status in (404, 405)
    reasons = run(volume, "tiered", "replicated", flags=[], code=3)["reasons"]
    assert len(reasons) == 2 and "setting replication" in reasons[0] and "kept: its body is in a remote" in reasons[1]
    assert run.history("tiered") == run.history("replicated") == []


@pytest.mark.parametrize("pattern", [ONE, FOUR])
def test_bodies_with_random_etags_are_verified_too(run, tmp_path, pattern):
    volume, body = Volume(tmp_path / "minio", pattern), content(300_000)
    with volume.served("--no-compat") as minio:
        ok(minio.put("/fast"))
        for name in ("intact", "damaged"):
            assert ok(minio.put(f"/fast/{name}", body)).headers["etag"][1:33] != hashlib.md5(body).hexdigest()
            ok(minio.put(f"/fast/{name}-summed", body, checksum_header("crc32", body)))
        put_parts(minio, "/fast/parts", [content(5 * MIB), b"end"])
    for drive in volume.drives[:3]:
        for path in drive.glob("fast/damaged*/*/part.1"):
            flip(path, 1000)
    reasons = run(volume, "fast", code=3)["reasons"]
    assert [each.partition(":")[0] for each in reasons] == ["damaged-summed", "damaged"]
    assert "not MD5s" in run.importer.notices
    bodies = {row["key"]: row["body"] for row in run.history("fast")}
    assert bodies == {"intact": hash(body), "intact-summed": hash(body), "parts": hash(content(5 * MIB) + b"end")}


def test_all_sets_of_all_pools_are_read_and_none_may_be_left_out(run, tmp_path):
    volume = Volume(tmp_path / "minio", "a{1...14} b{1...7}")
    with volume.served(MINIO_ERASURE_SET_DRIVE_COUNT="7") as minio:
        ok(minio.put("/spread"))
        for number in range(24):
            ok(minio.put(f"/spread/{number % 3}/{number}", content(1000 + number if number else MIB + 5)))
        served = history(minio, "spread")
        ok(minio.put("/spread/0/0/hidden", b"MinIO does not list this"))
    assert all(any((volume.folder / name).glob("spread/*/*")) for name in ("a1", "a8", "b1"))
    for pattern, message in {"a{1...14}": "has 2 pools", "a{1...10} b{1...7}": "only 3 of its 7"}.items():
        code, _, error = replace(run.importer, source=replace(volume, pattern=pattern).source).text()
        assert code == 1 and message in error
    run(replace(volume, pattern="b{4...7} a{4...11}"), "spread")
    assert [row for row in run.history("spread") if row["key"] != "0/0/hidden"] == served
    assert run.get("spread", "/0/0/hidden").body == b"MinIO does not list this"


def test_the_memory_of_a_listing_does_not_grow_with_a_flat_bucket(four, tmp_path):
    volume, count = four[0].copied_to(tmp_path / "copy"), 3000
    for drive, number in itertools.product(volume.drives, range(count)):
        (folder := drive / "flat" / f"{number:0200}").mkdir(parents=True)
        (folder / "xl.meta").hardlink_to(drive / "plain/sha1/xl.meta")
    keys = MinioVolume.open(volume.drives, pytest.fail).keys("flat")
    tracemalloc.start()
    try:
        total = sum(int(key.name) + 1 for key in itertools.islice(keys, count - 1))
        sizes = sorted(trace.size for trace in tracemalloc.take_snapshot().traces)
    finally:
        tracemalloc.stop()
    assert total + sum(int(key.name) + 1 for key in keys) == count * (count + 1) // 2
    # The largest block may be the interpreter's table of interned strings, which msgpack makes it allocate again.
    assert sum(sizes[:-1]) < count * 200


def test_the_copy_reads_ahead_like_the_listings(four, run, monkeypatch):
    """On a large volume, whatever the listing has read has left the cache by then."""
    read = []
    monkeypatch.setattr(MinioVolume, "read_ahead", lambda self, bucket, names: read.extend((bucket, n) for n in names))
    run(four[0], "plain", flags=())
    copied = read.count(("plain", "sha1"))
    read.clear()
    run(four[0], "plain", flags=())
    assert copied == read.count(("plain", "sha1")) + 1 > 1


def test_wrong_drives_and_buckets_are_refused(one, four, run, tmp_path):
    (tmp_path / "old/.minio.sys").mkdir(parents=True)
    (tmp_path / "old/.minio.sys/format.json").write_text(json.dumps({"version": "1", "format": "fs"}))
    (tmp_path / "link").symlink_to(one[0].drives[0])
    for words, message in {
        f"{tmp_path}/missing": "no drive of MinIO was found",
        f"{tmp_path}/old": "file system mode",
        f"{one[0].source},{four[0].source}": "different installations",
        f"{one[0].source},{tmp_path}/link": "the same drive",
        f"{four[0].drives[0]}": "only 1 of its 4 drives",
        f"{one[0].source} absent": "no bucket absent",
    }.items():
        code, _, error = objstore("import", *words.split(), environ=run.importer.environ)
        assert code == 1 and message in error
