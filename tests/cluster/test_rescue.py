"""objstore rescue on the drives of a real cluster, which has a policy for each kind of redundancy."""

import json
import random
import shutil
import subprocess
import time
from pathlib import Path
from xml.etree.ElementTree import fromstring

import pytest

from objstore.cli.cluster.credentials import main_user, pairs_of
from objstore.runtime.disk.devices import LINKED_DATA
from tests.s3.signing import Signer, sha256
from tests.support.bit_rot import flip_bit
from tests.support.cluster import Cluster, objstore, until
from tests.support.drive_objects import DriveObjects
from tests.support.planting import Drives

POLICIES = {"replicated": "4", "coded": "2+2"}
LARGE = random.Random(1).randbytes(2_200_000)
STORED = {"empty": b"", "dir/small": b"small", "large": LARGE, "overwritten": b"new", "ü ?%": b"name"}
JOINED = {"static": b"mal" + LARGE[5:1_500_000] + b"data", "dynamic": b"small", "link": b"small", "nested": b"alsmall"}
HOSTILE = ["../../../escape", "a//b", "dir", "x" * 300, "line\nbreak", "slash/", "./dot"]


def fill(cluster, bucket):
    def put(name, body=b"", headers=None, query=""):
        assert cluster.request("PUT", f"/{bucket}/{name}", body, headers, query=query)[0] == 201, name

    assert cluster.request("PUT", f"/{bucket}", headers={"X-Storage-Policy": bucket})[0] == 201
    for name, body in [("overwritten", LARGE), ("deleted", b"deleted"), *STORED.items()]:
        put(name, body)
    assert cluster.request("DELETE", f"/{bucket}/deleted")[0] == 204
    small = {"path": f"/{bucket}/dir/small"}
    static = [small | {"range": "1-3"}, {"path": f"/{bucket}/large", "range": "5-1499999"}, {"data": "ZGF0YQ=="}]
    for name, manifest in ("static", static), ("nested", [{"path": f"/{bucket}/static", "range": "1-2"}, small]):
        put(name, json.dumps(manifest).encode(), query="?multipart-manifest=put")
    put("dynamic", headers={"X-Object-Manifest": f"{bucket}/dir/"})
    put("link", headers={"X-Symlink-Target": f"{bucket}/dir/small"})
    put("expired", b"expired")
    assert cluster.request("POST", f"/{bucket}/expired", headers={"X-Delete-After": "86400"})[0] == 202


def fill_by_s3(cluster):
    pair = pairs_of(cluster.directory, main_user(cluster.directory))[0]

    def s3(method, target, body=b"", headers=None):
        plain = {"host": "{}:{}".format(*cluster.address), **(headers or {})}
        signed = plain | Signer(pair.id, pair.secret).header(method, target, plain, sha256(body), time.time())
        del signed["host"]  # The client sends it.
        status, received, content = cluster.raw_request(method, target, body, signed)
        assert status < 300, content
        return received, content

    s3("PUT", "/versioned")
    s3("PUT", "/versioned/key", b"null")
    s3("PUT", "/versioned?versioning", b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
    restored = s3("PUT", "/versioned/key", b"current")[0]["x-amz-version-id"]
    for key, body in ("key", b"old"), ("deleted", b"before"):
        s3("PUT", f"/versioned/{key}", body)
    assert cluster.request("PUT", "/versioned/key", query=f"?version-id={restored}&restore")[0] == 201
    s3("DELETE", "/versioned/deleted")
    for key in "multipart", "unfinished":
        upload = fromstring(s3("POST", f"/versioned/{key}?uploads")[1]).findtext("{*}UploadId")
        etag = s3("PUT", f"/versioned/{key}?partNumber=1&uploadId={upload}", b"part")[0]["etag"]
        parts = f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
        if key == "multipart":
            s3("POST", f"/versioned/{key}?uploadId={upload}", f"{parts}</CompleteMultipartUpload>".encode())
    s3("PUT", "/secret")
    s3("PUT", "/secret/encrypted", b"secret", {"x-amz-server-side-encryption": "AES256"})


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    """The folder with the drives a to d of a cluster whose directory is lost. Every drive has every object."""
    root = tmp_path_factory.mktemp("rescue")
    policies = [f"{name}:{scheme}" for name, scheme in POLICIES.items()]
    options = ["--drives", *(root / name for name in "abcd")]
    cluster = Cluster(root / "dir", nodes=1, part_power=3, policies=policies, options=options)
    cluster.wait_for_slow_nodes()
    try:
        cluster.start("--no-daemons")
        for bucket in POLICIES:
            fill(cluster, bucket)
        fill_by_s3(cluster)
        assert cluster.request("PUT", "/hostile")[0] == 201
        for name in [*HOSTILE, "dir/file"]:
            assert cluster.request("PUT", f"/hostile/{name}", name.encode())[0] == 201
        assert cluster.request("PUT", "/hostile/folder/", b"")[0] == 201

        def counts(index):
            return {len(DriveObjects(root / name / LINKED_DATA, index).all()) for name in "abcd"}

        until(lambda: all(len(counts(index)) == 1 for index in range(2)), "every drive has every object")
        cluster.stop()
        for name in ("empty", "ü ?%"):
            Drives(cluster).unpack(f"replicated/{name}")
    finally:
        cluster.close()
    shutil.rmtree(root / "dir")
    return root


@pytest.fixture
def copy(original, tmp_path):
    """Drives that a test may damage."""
    subprocess.run(["cp", "-a", original, tmp_path / "drives"], check=True)
    return tmp_path / "drives"


@pytest.fixture(autouse=True)
def _two_days_later(monkeypatch, original):
    monkeypatch.setattr("objstore.cli.rescue.command._now_s", lambda: time.time() + 2 * 86400)


def rescue(out, root, drives, *options):
    code, output, error = objstore("rescue", out, *options, "--drives", *(root / name for name in drives))
    report = out / ".rescue" / "report.jsonl"
    return code, output + error, list(map(json.loads, report.read_text().splitlines())) if report.exists() else None


def files_in(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def state_of(folder):
    return {path: path.lstat().st_ctime_ns for path in folder.rglob("*")}


@pytest.mark.sampled
@pytest.mark.parametrize("drives", ["ab", "dc", "dbca"])
def test_enough_drives_give_every_object_and_are_not_written(original, tmp_path, drives):
    before = state_of(original)
    code, _, report = rescue(tmp_path / "out", original, drives, *(f"--bucket={name}" for name in POLICIES))
    assert (code, report) == (0, [])
    for bucket in POLICIES:
        assert files_in(tmp_path / "out" / "AUTH_admin" / bucket) == STORED | JOINED
    assert state_of(original) == before


def test_what_is_skipped_is_reported(original, tmp_path):
    code, output, report = rescue(tmp_path / "out", original, "b")
    skipped = {line["object"]: line["reason"] for line in report if line["result"] == "skipped"}
    assert code == 1 and f"not copied: {len(skipped)}" in output
    assert skipped.pop("AUTH_admin/secret/encrypted") == "it is encrypted"
    names = {*STORED, *JOINED} - {"empty"}
    assert set(skipped) == {f"AUTH_admin/coded/{name}" for name in names}
    assert all("too few fragments" in reason for reason in skipped.values())
    assert files_in(tmp_path / "out" / "AUTH_admin" / "coded") == {"empty": b""}


def test_versions(original, tmp_path):
    out = tmp_path / "out"
    assert rescue(out, original, "a", "--bucket", "versioned")[0] == 0
    assert files_in(out / "AUTH_admin") == {"versioned/key": b"current", "versioned/multipart": b"part"}
    assert not (out / ".versions").exists()
    code, output, _ = rescue(out, original, "a", "--bucket", "versioned", "--versions")
    assert code == 0 and "copied 4 objects" in output and "2 were there already" in output
    older = sorted(files_in(out / ".versions" / "AUTH_admin" / "versioned").items())
    assert [(Path(name).parts[0], body) for name, body in older] == [
        ("deleted", b"before"),
        ("key", b"null"),
        ("key", b"old"),
        ("key", b"current"),  # The restored version, whose body the link has led to.
    ]


def test_hostile_names_neither_escape_nor_collide(original, tmp_path):
    out = tmp_path / "deep" / "out"
    for _ in range(2):
        code, _, report = rescue(out, original, "a", "--bucket", "hostile")
        renamed = {line["object"].removeprefix("AUTH_admin/hostile/"): line["file"] for line in report}
        assert code == 0 and sorted(renamed) == sorted(HOSTILE)
        expected = {file: name.encode() for name, file in renamed.items()} | {
            "AUTH_admin/hostile/dir/file": b"dir/file"
        }
        found = files_in(tmp_path)
        del found["deep/out/.rescue/report.jsonl"]
        assert found == {f"deep/out/{file}": body for file, body in expected.items()}
    assert (out / "AUTH_admin/hostile/folder").is_dir()


def test_two_names_for_one_file_do_not_overwrite_each_other(original, tmp_path):
    """A hard link stands for a file system that ignores case."""
    bucket = tmp_path / "out" / "AUTH_admin" / "replicated"
    rescue(tmp_path / "out", original, "a", "--bucket", "replicated")
    (bucket / "overwritten").unlink()
    (bucket / "overwritten").hardlink_to(bucket / "large")
    (line,) = rescue(tmp_path / "out", original, "a", "--bucket", "replicated")[2]
    assert (tmp_path / "out" / line["file"]).read_bytes() == b"new" and (bucket / "large").read_bytes() == LARGE


def test_damaged_copies_are_passed_over_and_never_written(copy, tmp_path):
    def damage(drive):
        for path in (copy / drive).glob("*/objects*/*/*/*/*.data"):
            if path.stat().st_size > 1_000_000:
                flip_bit(path, 700_000)

    buckets = [f"--bucket={name}" for name in POLICIES]
    damage("a"), damage("d")
    assert rescue(tmp_path / "all", copy, "abcd", *buckets)[0] == 0
    assert all(files_in(tmp_path / "all" / "AUTH_admin" / bucket) == STORED | JOINED for bucket in POLICIES)
    code, _, report = rescue(tmp_path / "bad", copy, "ad", *buckets)
    assert code == 1 and {line["object"].rpartition("/")[2] for line in report} == {"large", "static"}
    assert not list((tmp_path / "bad").rglob("large")) and not list((tmp_path / "bad").rglob("partial"))


def test_a_damaged_log_is_reported_and_read_beyond_the_damage(copy, tmp_path):
    log = copy / "a" / LINKED_DATA / "objects" / "packed"
    for index in log.glob("index-*"):
        index.unlink()
    flip_bit(next(log.glob("*.v1")), 20)
    code, _, report = rescue(tmp_path / "out", copy, "a", "--bucket", "versioned")
    assert code == 1 and [line["result"] for line in report] == ["unreadable"]
    assert (tmp_path / "out/AUTH_admin/versioned/key").read_bytes() == b"current"


def test_mistakes_change_nothing(original, tmp_path):
    (tmp_path / "file").touch()
    before = state_of(original)
    for out, drives, message in [
        (tmp_path, "a", "has other files"),
        (original / "a" / "out", "a", "is on the drive"),
        (tmp_path / "out", "az", "cannot be read"),
        (tmp_path / "out", ["a", tmp_path.parent / tmp_path.name / "file"], "cannot be read"),
    ]:
        code, output, _ = rescue(out, original, drives)
        assert code == 2 and message in output
    assert state_of(original) == before and [path.name for path in tmp_path.iterdir()] == ["file"]
    assert "no object of the bucket typo" in rescue(tmp_path / "out", original, "a", "--bucket", "typo")[1]
