"""Clusters on small file systems, which another program keeps full, or which uploads have filled to the reserve."""

import base64
import fnmatch
import hashlib
import itertools
import json
import os
import random
import shutil
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest

from objstore.ring.formats.ring_file import load
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.devices import FREE_SPACE_CACHE_S
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import PATIENCE_S, Cluster, until
from tests.support.events import Webhook, notification, queue_rule, summary
from tests.support.lifecycle import configuration, expire, noncurrent, rule
from tests.support.mounts import Filler, Mount

pytestmark = [pytest.mark.cluster, pytest.mark.long]

KEY = "secret-0123456789"
SMALL, LARGE = b"small body", random.Random(1).randbytes(1_200_000)
CONDITIONS = ({}, {"If-None-Match": "*"})
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


class Site:
    """A cluster as `objstore up` creates it. With has_drives, DIR is not on a small file system."""

    def __init__(self, stack, tmp_path, scheme, *, has_drives=False, kind="tmpfs"):
        names = "abcd" if has_drives else "a"
        size_bytes = (256 << 20) // len(names)
        self.points = [stack.enter_context(Mount(tmp_path, tmp_path / n, kind, size_bytes, 3000)).point for n in names]
        self.root = (tmp_path if has_drives else self.points[0]) / "cluster"
        self.cluster = _Cluster(
            self.root,
            nodes=1 if has_drives else 4,
            policies=[f"main:{scheme}"],
            options=["--drives", *map(str, self.points)] if has_drives else [],
            reads_drives=True,
            combines_daemons=True,
            has_console=True,
        )
        self.cluster.outside = tmp_path
        stack.callback(self.cluster.close)
        self.cluster.add_user("ann:user", KEY, ".admin")
        self.s3 = Client(self.cluster.address, Signer("ann:user", KEY))

    def swift(self, method, path="", body=None, headers=None, query=""):
        return self.cluster.request(method, path, body, headers, user="ann:user", query=query)

    def ok(self, method, target, body=b"", headers=None):
        digest = {"Content-MD5": base64.b64encode(hashlib.md5(body).digest()).decode()} if "?" in target else {}
        answer = self.s3.ask(method, target, body, {**digest, **(headers or {})})
        assert answer.status in (200, 204, 206) and b"<Error>" not in answer.body, (method, target, answer.body)
        return answer

    def begin_upload(self, target):
        upload = self.ok("POST", f"{target}?uploads").texts("UploadId")[0]
        etag = self.ok("PUT", f"{target}?partNumber=1&uploadId={upload}", LARGE).headers["etag"]
        part = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
        return f"{target}?uploadId={upload}", f"<CompleteMultipartUpload>{part}</CompleteMultipartUpload>".encode()

    def upload_in_parts(self, target):
        return self.ok("POST", *self.begin_upload(target))

    def versions(self, bucket):
        answer = self.ok("GET", f"/{bucket}?versions")
        return [
            pair
            for kind in ("Version", "DeleteMarker")
            for pair in zip(answer.texts(f"{kind}/Key"), answer.texts(f"{kind}/VersionId"), strict=True)
        ]


class _Cluster(Cluster):
    @property
    def output_file(self):
        return self.outside / "output"


@contextmanager
def site_in(tmp_path, scheme, **options):
    with ExitStack() as stack:
        yield Site(stack, tmp_path, scheme, **options)


def store_some(site):
    for bucket in ("plain", "versioned"):
        site.ok("PUT", f"/{bucket}")
    site.ok("PUT", "/versioned?versioning", VERSIONING)
    site.upload_in_parts("/plain/parts")
    for bucket in ("plain", "versioned"):
        for key, body in (("small", b"old"), ("small", SMALL), ("large", LARGE), ("gone", b"")):
            site.ok("PUT", f"/{bucket}/{key}", body)
        site.ok("DELETE", f"/{bucket}/gone")


def check_reads(site):
    for bucket in ("plain", "versioned"):
        assert site.ok("GET", f"/{bucket}/small").body == SMALL
        assert site.ok("GET", f"/{bucket}/large").body == LARGE
        assert site.ok("GET", f"/{bucket}/large", headers={"Range": "bytes=5-9"}).body == LARGE[5:10]
        assert [site.s3.get(f"/{bucket}/{key}").status for key in ("gone", "never")] == [404, 404]
    assert site.ok("GET", "/plain/parts").body == LARGE
    assert site.s3.keys("/plain") == ["large", "parts", "small"]
    assert sorted(key for key, _ in site.versions("versioned")) == ["gone", "gone", "large", "small", "small"]
    assert site.ok("GET", "/").texts("Buckets/Bucket/Name") == ["plain", "versioned"]
    assert site.swift("GET", "/plain")[::2] == (200, b"large\nparts\nsmall\n")
    assert site.swift("GET")[::2] == (200, b"plain\nversioned\n")
    assert site.cluster.raw_request("GET", "/health/readable")[0] == 200


def check_uploads_are_refused(site):
    for bucket, body, headers in itertools.product(("plain", "versioned"), (LARGE[:60_000], LARGE), CONDITIONS):
        answer = site.s3.put(f"/{bucket}/new", body, headers)
        assert (answer.status, answer.code) == (507, "InsufficientStorage"), (bucket, len(body), headers)
        status, _, text = site.swift("PUT", f"/{bucket}/new", body, headers)
        assert status == 507 and b"The store is full" in text, (bucket, len(body), headers)
    assert site.s3.put("/plain/new", headers={"x-amz-copy-source": "/plain/large"}).code == "InsufficientStorage"
    assert site.s3.ask("POST", "/versioned/new?uploads").code == "InsufficientStorage"


def check_a_bucket_is_refused(site):
    assert site.s3.put("/another").code == "InsufficientStorage"


def check_diagnosis(site):
    def causes():
        _, output, error = site.cluster.objstore("status", site.root, "--json")
        assert not error
        return {reason["what"] for reason in json.loads(output)["reasons"]}

    until(lambda: "full" in causes(), "status reports the full drives")  # A busy node may miss its deadline.
    assert "disk" not in causes()
    for command in ("status", "doctor"):
        _, output, error = site.cluster.objstore(command, site.root)
        assert "is full" in output and "replace" not in output and not error, output + error


@pytest.mark.parametrize(
    ("scheme", "takes", "options"),
    [
        pytest.param("3", "blocks", {}, id="replicas-blocks"),
        pytest.param("3", "inodes", {}, id="replicas-inodes"),
        pytest.param("3", "blocks", {"has_drives": True, "kind": "ext4"}, id="replicas-blocks-ext4-drives"),
        pytest.param("3", "blocks", {"kind": "ext4"}, id="replicas-blocks-ext4"),
        pytest.param("2+2", "blocks", {"has_drives": True}, id="erasure-blocks-drives"),
        pytest.param("2+2", "inodes", {"has_drives": True}, id="erasure-inodes-drives"),
    ],
)
def test_a_cluster_on_full_file_systems_serves_reads_starts_and_recovers(tmp_path, scheme, takes, options):
    with site_in(tmp_path, scheme, **options) as site:
        cluster = site.cluster.start()
        store_some(site)
        with Filler(site.points, takes):
            check_reads(site)
            check_diagnosis(site)
            for end in (cluster.stop, cluster.crash):
                assert not end()
                cluster.start()
                check_reads(site)
            check_diagnosis(site)
            check_uploads_are_refused(site)
            check_a_bucket_is_refused(site)
        until(lambda: site.s3.put("/plain/new", LARGE).status == 200, "uploads succeed", PATIENCE_S, 0.2)
        site.ok("PUT", "/plain/new", SMALL)
        site.ok("DELETE", "/plain/new")
        check_reads(site)
        assert [each for each in cluster.status()["processes"] if each.get("restarts")] == []
        cluster.assert_no_traceback()


def test_listings_are_complete_although_each_full_replica_has_missed_another_write(tmp_path):
    def write_to_majority(skipped, method, names, headers, row=""):
        ring = load(site.root / "etc" / f"{('account', 'container')[len(names) - 1]}.ring.gz")
        partition = ring.partition(load_cluster(site.root / "etc").secrets.digest(*names))
        for index, node in enumerate(ring.primaries(partition)):
            if index != skipped % 3:
                path = "/".join(filter(None, [node.name, str(partition), *names, row]))
                assert site.cluster.ask(method, f"/{path}", headers, address=node.address).status < 300

    with site_in(tmp_path, "3") as site:
        site.cluster.start("--no-daemons")
        site.ok("PUT", "/box")
        box, now = ["AUTH_ann", "box"], time.time()
        keys = [f"k{number}" for number in range(9)]
        for number, key in enumerate(keys):
            row = {"X-Timestamp": f"{now:.5f}", "X-Size": "1", "X-Etag": "e", "X-Content-Type": "a/b"}
            write_to_majority(number, "PUT", box, row, key)
        for number in (0, 1, 2):
            write_to_majority(number + 1, "DELETE", box, {"X-Timestamp": f"{now + 1:.5f}"}, keys[number])
            counts = {"X-Object-Count": "0", "X-Bytes-Used": "0", "X-Delete-Timestamp": "0"}
            write_to_majority(number, "PUT", box[:1], {"X-Put-Timestamp": f"{now:.5f}", **counts}, f"other{number}")
        write_to_majority(0, "POST", box, {"X-Timestamp": f"{now + 1:.5f}", "X-Container-Meta-Color": "red"})
        with Filler(site.points):
            for _ in range(6):  # The proxy asks the replicas in random order.
                status, headers, body = site.swift("GET", "/box")
                assert (status, headers["x-container-meta-color"], body.decode().split()) == (200, "red", keys[3:])
                assert site.swift("HEAD", "/box")[1]["x-container-meta-color"] == "red"
            assert site.swift("GET", "/box", query="?limit=2")[2] == b"k3\nk4\n"
            assert site.swift("GET", "/box", query="?limit=4&reverse=on&marker=k6")[2] == b"k5\nk4\nk3\n"
            assert site.s3.keys("/box") == keys[3:]
            assert site.swift("GET")[2] == b"box\nother0\nother1\nother2\n"


def has_open_upload(point):
    """Returns whether a process holds an anonymous file on this file system, which still takes its space."""
    for link in Path("/proc").glob("[0-9]*/fd/*"):
        with suppress(OSError):
            if (target := os.readlink(link)).startswith(f"{point}/") and "/#" in target:
                return True
    return False


@contextmanager
def fill_by_uploads(site):
    """Uploads until they are refused, and then fills the drives that are behind up to their reserves."""
    numbers = itertools.count()
    for body in (LARGE * 4, LARGE[:200_000]):
        refusals = 0
        while refusals < 8:
            status = site.s3.put(f"/filler/{next(numbers)}", body).status
            assert status in (200, 507)
            refusals += status == 507
    until(lambda: not any(map(has_open_upload, site.points)), "the drives have freed the space of refused uploads")
    frozen = site.cluster.freeze_daemons()  # They would free the prepared space of the logs.
    for point in site.points:
        total, _, free = shutil.disk_usage(point)
        (point / "rest").write_bytes(bytes(max(0, free - total // 100) + 40_000))
    measured_s = time.monotonic() + FREE_SPACE_CACHE_S
    until(lambda: time.monotonic() > measured_s, "the servers measure the free space again")
    yield
    site.cluster.thaw(frozen)


@contextmanager
def raise_the_reserve(site):
    site.cluster.stop()
    for kind in ("account", "container", "object"):
        site.cluster.configure("DEFAULT", "fallocate_reserve", "100%", kind=kind)
    site.cluster.start()
    yield


def deletion(versions):
    named = (f"<Key>{key}</Key>" + (f"<VersionId>{each}</VersionId>" if each else "") for key, each in versions)
    return f"<Delete>{''.join(f'<Object>{each}</Object>' for each in named)}</Delete>".encode()


def large_files(points):
    for directory, _, names in itertools.chain.from_iterable(map(os.walk, points)):
        for name in fnmatch.filter(names, "*.data"):
            with suppress(FileNotFoundError):
                if os.path.getsize(f"{directory}/{name}") > len(LARGE) // 3:
                    yield f"{directory}/{name}"


@pytest.mark.parametrize(
    ("scheme", "reach_the_reserve"),
    [
        pytest.param("3", fill_by_uploads, id="replicas-filled"),
        pytest.param("3", raise_the_reserve, id="replicas-raised"),
        pytest.param("2+2", raise_the_reserve, id="erasure-raised"),
    ],
)
def test_every_kind_of_deletion_works_at_the_reserve(tmp_path, scheme, reach_the_reserve):
    with site_in(tmp_path, scheme, has_drives=True) as site, Webhook() as hook:
        for daemon in ("container-lifecycle", "container-notifier", "object-expirer"):
            site.cluster.configure(daemon, "interval", 2, kind=daemon.partition("-")[0])
        site.cluster.start()
        store_some(site)
        assert site.cluster.objstore("events", "add", site.root, "hook", hook.url)[0] == 0
        for bucket in ("filler", "expiring"):
            site.ok("PUT", f"/{bucket}")
        site.ok("PUT", "/expiring/older-than-versioning", SMALL)
        site.ok("PUT", "/expiring?versioning", VERSIONING)
        site.ok("PUT", "/expiring/large", LARGE)
        site.upload_in_parts("/expiring/parts")
        site.ok("PUT", "/expiring?lifecycle", configuration(rule(expire(1) + noncurrent(1))))
        removals = notification(queue_rule("arn:objstore:sqs::hook:webhook", ["s3:ObjectRemoved:*"]))
        site.ok("PUT", "/versioned?notification", removals)
        unfinished, _ = site.begin_upload("/plain/unfinished")

        with reach_the_reserve(site):
            check_uploads_are_refused(site)
            # On drives this small, the claim of a bucket's name frees ballast, which is larger than their reserve.
            if reach_the_reserve is raise_the_reserve:
                check_a_bucket_is_refused(site)
            assert site.cluster.objstore("ready", site.root, "--readable")[0] == 0
            assert "is full" in site.cluster.objstore("status", site.root)[1]
        # These deletions store something, so they come before the first that frees space.
        marker = site.ok("DELETE", "/versioned/small").headers["x-amz-version-id"]
        assert site.s3.get("/versioned/small").status == 404
        site.ok("DELETE", f"/versioned/small?versionId={marker}")
        newest = site.ok("GET", "/versioned/small").headers["x-amz-version-id"]
        site.ok("DELETE", f"/versioned/small?versionId={newest}")
        assert site.ok("GET", "/versioned/small").body == b"old"
        assert site.swift("DELETE", "/versioned/small")[0] == 204
        site.ok("POST", "/versioned?delete", deletion([("large", ""), ("never", "")]))
        site.ok("DELETE", "/expiring/older-than-versioning")
        until(lambda: {key for _, key in summary(hook.records)} == {"small", "large", "never"}, "the events arrive")

        site.ok("POST", "/versioned?delete", deletion(site.versions("versioned")))
        site.ok("DELETE", unfinished)
        for key in ("small", "large", "parts"):
            site.ok("DELETE", f"/plain/{key}")
        site.ok("POST", "/filler?delete", deletion((key, "") for key in [*site.s3.keys("/filler"), "never"]))
        for bucket in ("versioned", "plain", "filler"):
            site.ok("DELETE", f"/{bucket}")
        site.cluster.configure("container-lifecycle", "day_seconds", 1, kind="container")
        site.cluster.reload()
        until(lambda: site.s3.get("/expiring?versions").texts("Version/Key") == [], "the versions expire", poll_s=0.5)
        until(lambda: not any(large_files(site.points)), "the space returns", 2 * PATIENCE_S, 0.5)
        if reach_the_reserve is fill_by_uploads:
            site.ok("PUT", "/expiring/new", LARGE)


@pytest.mark.parametrize("scheme", ["3", "2+2"])
def test_deletions_work_after_another_program_has_taken_the_last_block(tmp_path, scheme):
    with site_in(tmp_path, scheme, has_drives=True, kind="ext4") as site:
        site.cluster.start()
        store_some(site)
        keys = [f"/plain/{number}" for number in range(300)]
        for key in keys:
            site.ok("PUT", key, LARGE[:4000])
        until(lambda: len(list(tmp_path.glob("*/*/.objstore-ballast-*"))) == 16, "the drives have their ballast")
        for point in site.points:
            with open(point / "rest", "ab", buffering=0) as file:
                for block in (bytes(1 << 18), bytes(1024)) * 2:
                    with suppress(OSError):
                        while file.write(block):
                            pass
                    os.fsync(file.fileno())
        for key in (*keys, "/plain/large", "/plain/parts", "/plain/small"):
            site.ok("DELETE", key)
        for key, version in site.versions("versioned"):
            site.ok("DELETE", f"/versioned/{key}?versionId={version}")
        assert site.s3.keys("/plain") == site.versions("versioned") == []
        site.ok("DELETE", "/plain")
        site.cluster.assert_no_traceback()


def test_refused_small_uploads_leave_nothing_and_deleting_packed_objects_returns_their_space(tmp_path):
    def free_bytes():
        return [shutil.disk_usage(point).free for point in site.points]

    with site_in(tmp_path, "3", has_drives=True) as site:
        site.cluster.configure("object-replicator", "interval", 2, kind="object")
        site.cluster.start()
        site.ok("PUT", "/box")
        site.ok("PUT", "/box?versioning", VERSIONING)
        for point, free, left in zip(site.points, free_bytes(), (9 << 20, 9 << 20, 4 << 20, 4 << 20), strict=True):
            (point / "rest").write_bytes(bytes(free - left))
        site.cluster.reload()
        statuses = []
        while statuses.count(507) < 20:
            statuses.append(site.s3.put(f"/box/{len(statuses)}", LARGE[:60_000]).status)
        assert set(statuses) == {200, 507}
        refused = {str(number) for number, status in enumerate(statuses) if status == 507}
        versions = site.versions("box")
        # Only a write that discovers a full drive can leave a replica.
        assert len(refused & {key for key, _ in versions}) <= len(site.points)
        for key, version in versions:
            if key not in refused:
                site.ok("DELETE", f"/box/{key}?versionId={version}")
        until(lambda: min(free_bytes()) > 2 << 20, "the space returns", 2 * PATIENCE_S, 0.5)
        site.ok("PUT", "/box/new", LARGE)


@pytest.mark.parametrize("scheme", ["3", "2+2"])
def test_a_new_drive_relieves_a_store_in_which_one_full_drive_has_missed_writes(tmp_path, scheme):
    with site_in(tmp_path, scheme, has_drives=True) as site, Mount(tmp_path, tmp_path / "e", "tmpfs", 128 << 20) as new:
        cluster, stored = site.cluster.start(), []

        def fill(bucket):
            site.ok("PUT", f"/{bucket}")
            for key in (f"/{bucket}/{number}" for number in range(30)):
                if site.s3.put(key, LARGE).status == 200:
                    stored.append(key)

        def take_free_space(point):
            space = shutil.disk_usage(point)
            with suppress(OSError):  # The servers may have taken the rest meanwhile.
                (point / "ballast").write_bytes(bytes(max(0, space.free - space.total // 250)))

        fill("early")
        take_free_space(site.points[0])
        fill("late")
        for point in site.points[1:]:
            take_free_space(point)
        until(lambda: site.s3.put("/early/new", LARGE).status == 507, "the store is full")
        assert cluster.objstore("drive", "add", site.root, "n1", new.point, "--yes")[0] == 0

        def has_ended():
            for point in site.points:  # The reserve of such a small drive is too small even for the listings.
                space, ballast = shutil.disk_usage(point), point / "ballast"
                os.truncate(ballast, max(0, ballast.stat().st_size - max(0, space.total // 250 - space.free)))
            return not json.loads((site.root / "etc" / "rings.json").read_text()).get("is_moving")

        until(has_ended, "the move has ended", 600, 1.0)
        assert "undelivered=" in cluster.logs()
        until(lambda: site.s3.put("/early/new", LARGE).status == 200, "uploads succeed", 300, 1.0)
        assert len(stored) > 40 and all(site.ok("GET", key).body == LARGE for key in stored)
        cluster.close()
        cluster.assert_no_traceback()
