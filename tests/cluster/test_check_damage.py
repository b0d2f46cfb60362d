"""`objstore check` finds every kind of damage and leak, and repairs only what it safely can.

Each case has a bucket of its own in one cluster. All are planted first, so that a few checks serve all tests.
"""

import os
from pathlib import Path
from types import SimpleNamespace
from typing import NamedTuple

import pytest

from tests.support.cluster import until
from tests.support.planting import ACCOUNT, BODY, POLICIES, Bucket, Drives, prepared
from tests.support.rounds import Part, Rounds
from tests.support.store_check import check_store, data_left, line_of

pytestmark = pytest.mark.cluster
REPLICATED = ("packed", "files")


class Case(NamedTuple):
    """found, left: The kinds of findings before and after a repair. `key` is the key that the first kind names."""

    plant: object
    policy: str
    found: list
    left: list
    key: str
    needs_reading: bool


CASES = {}


def case(found, *, left=None, policies=("packed",), key="key", needs_reading=False):
    """Registers a function of a Bucket and the Drives. By default, a repair changes nothing."""

    def register(plant):
        for policy in policies:
            remaining = found if left is None else left
            name = f"{plant.__name__.replace('_', '-')}-{policy}"
            CASES[name] = Case(plant, policy, found.split(), remaining.split(), key, needs_reading)
        return plant

    return register


# Nothing is wrong.


@case("", policies=POLICIES)
def every_feature(bucket, drives):
    bucket.put("before é %41/")
    bucket.put("tagged")
    bucket.ask("PUT", "tagged", "?tagging", b"<Tagging><TagSet></TagSet></Tagging>")
    bucket.upload("early")
    bucket.large_object("large", is_apart=True)
    bucket.keep_versions()
    first = bucket.put("é %41")
    bucket.snapshot()
    for key in ("before é %41/", "tagged", "early", "é %41"):
        bucket.put(key)
    bucket.restore(first, "é %41")
    bucket.ask("DELETE", "tagged")
    bucket.upload("open", completes=False)
    bucket.upload("secret", server_side_encryption="AES256", storage_class="COLD")
    bucket.put("cold", storage_class="COLD")
    bucket.put("file", BODY * 1000)


@case("")
def deleted_upload(bucket, drives):
    bucket.upload()
    bucket.ask("DELETE", "key")


@case("", policies=REPLICATED)
def copy_on_handoff(bucket, drives):
    bucket.put()
    copies = drives.copies(bucket.path())
    drives.store(bucket.path(), copies[0][0], set(drives.places()) - {place for *_, place in copies})
    drives.lose(bucket.path(), 1)


# Copies


@case("missing_copy", left="", policies=POLICIES)
def one_copy_lost(bucket, drives):
    bucket.put()
    drives.lose(bucket.path(), 1)


@case("missing_copy", left="", policies=POLICIES)
def two_copies_lost(bucket, drives):
    bucket.put(body=BODY * 500)
    drives.lose(bucket.path(), 2)


@case("lost", policies=POLICIES)
def all_copies_lost(bucket, drives):
    bucket.put()
    drives.lose(bucket.path())


@case("lost", policies=("coded",))
def too_few_fragments(bucket, drives):
    bucket.put()
    drives.lose(bucket.path(), 3)


@case("corrupt_copy", left="", policies=POLICIES, needs_reading=True)
def one_copy_corrupt(bucket, drives):
    bucket.put()
    drives.corrupt(bucket.path(), 1)


@case("corrupt_copy", left="", policies=("packed", "coded"), needs_reading=True)
def large_copy_corrupt(bucket, drives):
    bucket.put(body=BODY * 2000)
    drives.corrupt(bucket.path(), 1)


@case("corrupt_copy", left="", needs_reading=True)
def small_file_corrupt(bucket, drives):
    bucket.put()
    drives.unpack(bucket.path())
    drives.corrupt(bucket.path(), 1)


@case("corrupt", policies=POLICIES, needs_reading=True)
def all_copies_corrupt(bucket, drives):
    bucket.put()
    drives.corrupt(bucket.path())


@case("corrupt_copy", left="", policies=("files",))
def file_truncated(bucket, drives):
    bucket.put()
    os.truncate(drives.bodies(bucket.path())[0][0], 10)


@case("corrupt_copy", left="", policies=("files",), needs_reading=True)
def metadata_corrupt(bucket, drives):
    bucket.put()
    os.setxattr(drives.bodies(bucket.path())[0][0], "user.swift.metadata", b"nonsense")


@case("outdated_copy", left="", policies=POLICIES)
def post_missed(bucket, drives):
    bucket.put()
    drives.change(bucket.path(), "POST", 2)


@case("outdated_copy outdated_row", left="", policies=POLICIES)
def deletion_missed(bucket, drives):
    bucket.put()
    drives.change(bucket.path(), "DELETE", 2)


@case("misplaced")
def wrong_policy(bucket, drives):
    bucket.put()
    drives.store(bucket.path(), 2, drives.places(2)[:3])


# Listings


@case("unlisted", left="", policies=POLICIES)
def row_lost(bucket, drives):
    bucket.put()
    drives.lose_row(bucket.path())


@case("outdated_row", left="")
def row_lost_once(bucket, drives):
    bucket.put()
    drives.lose_row(bucket.path(), 1)


@case("outdated_row", left="")
def deletion_unlisted(bucket, drives):
    bucket.put()
    drives.change(bucket.path(), "DELETE")


@case("lost")
def last_write_lost(bucket, drives):
    bucket.put()
    drives.lose_row(bucket.path())
    row = "('key', '9000000000.00000', 1, 'text/plain', 'etag', 0, 0)"
    columns = "name, created_at, size, content_type, etag, deleted, storage_policy_index"
    drives.sql(bucket.name, f"INSERT INTO object ({columns}) VALUES {row}")


@case("unlisted")
def tombstones_lost(bucket, drives):
    bucket.put()
    drives.store(bucket.path(), 2, drives.places(2)[:1])
    bucket.ask("DELETE", "key")
    drives.lose(bucket.path(), 3)
    drives.store(bucket.path(), 0, drives.places()[:3])
    drives.remove(drives.copies(bucket.path())[3:])


@case("missing_copy", left="", key="")
def one_database_lost(bucket, drives):
    bucket.put()
    drives.lose_database(bucket.name, 1)
    drives.lose_second_copies(bucket.name)


@case("damaged_copy", left="", key="")
def one_database_vanished(bucket, drives):
    bucket.put()
    drives.lose_database(bucket.name, 1)


@case("outdated_copy", left="", key="")
def setting_missed(bucket, drives):
    assert bucket.cluster.request("POST", f"/{bucket.name}", headers={"X-Container-Meta-Color": "red"})[0] == 204
    drives.sql(bucket.name, "UPDATE container_info SET metadata = ''", count=1)
    drives.lose_second_copies(bucket.name)


@case("lost_listing", key="")
def all_databases_lost(bucket, drives):
    bucket.put()
    drives.lose_database(bucket.name)
    drives.lose_second_copies(bucket.name)


@case("incomplete_listing", left="", key="")
def all_rows_lost(bucket, drives):
    bucket.put()
    drives.lose_database(bucket.name)


@case("unlisted", left="", key="")
def bucket_unlisted(bucket, drives):
    drives.lose_row(bucket.name)


@case("unused")
def bucket_deleted(bucket, drives):
    bucket.put()
    drives.lose_row(bucket.path())
    bucket.ask("DELETE")


# References


@case("lost", policies=("packed", "coded"))
def old_version_lost(bucket, drives):
    bucket.keep_versions()
    first, _ = bucket.put(), bucket.put()
    drives.lose(bucket.version(first))


@case("broken_reference")
def shared_body_erased(bucket, drives):
    bucket.keep_versions()
    first, _ = bucket.put(body=BODY * 100), bucket.put()
    bucket.restore(first)
    drives.erase(bucket.version(first))


@case("broken_reference")
def snapshot_version_erased(bucket, drives):
    bucket.keep_versions()
    first = bucket.put()
    bucket.snapshot()
    bucket.put()
    drives.erase(bucket.version(first))


@case("broken_reference", policies=POLICIES)
def part_erased(bucket, drives):
    drives.erase(bucket.part(bucket.upload()))


@case("lost broken_reference")
def part_lost(bucket, drives):
    drives.lose(bucket.part(bucket.upload()))


@case("broken_reference")
def encrypted_part_erased(bucket, drives):
    drives.erase(bucket.part(bucket.upload(server_side_encryption="AES256")))


@case("broken_reference broken_reference")
def nested_part_erased(bucket, drives):
    drives.erase(bucket.part(bucket.upload(count=130), 130))


@case("broken_reference")
def segment_deleted(bucket, drives):
    bucket.large_object()
    bucket.ask("DELETE", "segment")


@case("broken_reference")
def segment_replaced(bucket, drives):
    bucket.large_object()
    bucket.put("segment", BODY[::-1])


@case("broken_reference broken_reference corrupt", needs_reading=True)
def nested_segment_corrupt(bucket, drives):
    bucket.large_object("inner")
    manifest = f'[{{"path": "/{bucket.name}/inner"}}]'.encode()
    assert bucket.cluster.request("PUT", f"/{bucket.name}/key", manifest, query="?multipart-manifest=put")[0] == 201
    drives.corrupt(bucket.path("segment"))


@case("broken_reference")
def class_body_erased(bucket, drives):
    bucket.put(storage_class="COLD")
    drives.erase(drives.body_of(bucket.name))


@case("missing_copy", left="")
def class_fragment_lost(bucket, drives):
    bucket.put(storage_class="COLD")
    drives.lose(drives.body_of(bucket.name), 1)


# Leaks, and what only looks like one


@case("unused", left="", policies=POLICIES)
def parts_leaked(bucket, drives):
    bucket.upload()
    drives.erase(bucket.path())


@case("unused", left="")
def class_body_leaked(bucket, drives):
    bucket.put(storage_class="COLD")
    drives.erase(bucket.path())


@case("unlisted", left="")
def parts_of_unlisted_version(bucket, drives):
    bucket.keep_versions()
    bucket.upload(server_side_encryption="AES256")
    first = bucket.ask("HEAD", "key").headers["x-amz-version-id"]
    bucket.put()
    drives.lose_row(bucket.version(first))


@case("unlisted", left="")
def body_of_unlisted_stub(bucket, drives):
    bucket.put(storage_class="COLD")
    drives.lose_row(bucket.path())


@case("lost")
def parts_of_lost_manifest(bucket, drives):
    bucket.upload()
    drives.lose(bucket.path())


@case("corrupt")
def parts_of_corrupt_manifest(bucket, drives):
    bucket.upload()
    drives.corrupt(bucket.path())


@case("lost")
def body_of_lost_stub(bucket, drives):
    bucket.put(storage_class="COLD")
    drives.lose(bucket.path())


STRAYS = ("notes.txt", "objects-2/7/core", "objects-9", "containers/junk", "objects/packed/x.bak")


ESSENTIAL = (
    "every-feature-packed", "one-copy-lost-coded", "one-copy-corrupt-files", "all-copies-lost-packed",
    "row-lost-packed", "one-database-lost-packed", "one-database-vanished-packed",
    "old-version-lost-packed", "part-erased-coded",
    "nested-segment-corrupt-packed",
    "parts-leaked-packed", "parts-of-unlisted-version-packed", "parts-of-lost-manifest-packed",
)  # fmt: skip
with_all_cases = pytest.mark.parametrize("checked", [pytest.param("all", marks=pytest.mark.long)], indirect=True)
with_any_cases = pytest.mark.parametrize(
    "checked", [pytest.param("all", marks=pytest.mark.long), "essential"], indirect=True
)


@pytest.fixture(scope="module")
def checked(request, tmp_path_factory):
    """The reports of a cluster with the planted cases: before a repair, of the repair, and after it."""
    cases = CASES if request.param == "all" else {name: CASES[name] for name in ESSENTIAL}
    cluster = prepared(tmp_path_factory.mktemp("check") / "cluster")
    cluster.configure("app:container-server", "report_interval", 0.1, kind="container")
    cluster.start("--no-daemons")
    try:
        drives, etc = Drives(cluster), cluster.directory.etc
        buckets = {name: Bucket(cluster, name, each.policy) for name, each in cases.items()}
        for name, each in cases.items():
            each.plant(buckets[name], drives)
        for path in STRAYS:
            file = Path(drives.places()[0].path, path, "0" if path == "objects-9" else "")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(BODY)
        before = _objects_on(drives)
        found = SimpleNamespace(cluster=cluster, cases=cases, buckets=buckets, read=check_store(etc))
        found.quick = check_store(etc, read_share=0) if cases is CASES else None
        found.is_unchanged = _objects_on(drives) == before
        found.repair = check_store(etc, repairs=True, removal_age_s=0)
        found.after = check_store(etc)
        yield found
        cluster.assert_no_traceback()
    finally:
        cluster.close()


def _objects_on(drives):
    tops = [top for place in drives.places() for top in Path(place.path).glob("[oq]*")]
    files = [file for top in tops for file in top.rglob("*") if file.is_file() and "index-" not in file.name]
    return {file: (file.stat().st_size, file.stat().st_mtime_ns) for file in files}


def findings_of(report, name):
    return [each for each in report["findings"] if (each["account"], each["bucket"]) == (ACCOUNT, name)]


def assert_kinds(report, name, kinds):
    found = findings_of(report, name)
    assert sorted(each["kind"] for each in found) == sorted(kinds), "\n".join(map(line_of, found))


@with_any_cases
def test_each_case_is_found_and_named(checked):
    for name, each in checked.cases.items():
        assert_kinds(checked.read, name, each.found)
        keys = {found["key"] for found in findings_of(checked.read, name) if found["kind"] in each.found[:1]}
        assert each.key in keys or not each.found, name


@with_all_cases
def test_only_corrupt_bytes_need_read_data(checked):
    for name, each in checked.cases.items():
        if not each.needs_reading:
            assert_kinds(checked.quick, name, each.found)
    assert checked.quick["checked"]["read_bytes"] == 0 < checked.read["checked"]["read_bytes"]


@with_any_cases
def test_a_check_without_repair_changes_no_object(checked):
    assert checked.is_unchanged


@with_any_cases
def test_repair_cures_what_it_can_and_says_so(checked):
    for name, each in checked.cases.items():
        assert_kinds(checked.after, name, each.left)
        unrepaired = [found["kind"] for found in findings_of(checked.repair, name) if not found["is_repaired"]]
        assert sorted(unrepaired) == sorted(each.left), name
    assert checked.after["repairable"] == 0


@with_any_cases
def test_repaired_objects_can_be_read_and_are_listed(checked):
    for name, each in checked.cases.items():
        if each.found and not each.left and each.key and "delet" not in name and "leaked" not in name:
            assert checked.buckets[name].s3.keys(f"/{name}") == ["key"]
            assert checked.buckets[name].ask("GET", "key").body.startswith(BODY)


@with_any_cases
def test_repair_removes_only_leaks(checked):
    def queued(report):
        return next(each["objects"] for each in report["space"] if each["use"] == "compaction")

    leaked = sum(2 if "parts" in name else 1 for name in checked.cases if "leaked" in name)  # An upload has two parts.
    assert queued(checked.after) - queued(checked.read) == leaked


@with_any_cases
def test_a_damaged_version_is_named_by_its_id(checked):
    name = "old-version-lost-packed"
    (finding,) = findings_of(checked.read, name)
    assert finding["version_id"] == checked.buckets[name].ask("GET", query="?versions").texts("Version/VersionId")[1]


@with_any_cases
def test_stray_files_are_named_and_kept(checked):
    for report in (checked.read, checked.after):
        strays = [each["item"] for each in report["findings"] if each["kind"] == "stray_file"]
        assert sorted(each.partition("/d1/")[2] for each in strays) == sorted(STRAYS)


@with_any_cases
def test_nothing_else_is_reported(checked):
    assert checked.read["verdict"] == "damaged"
    others = [each for each in checked.read["findings"] if each["bucket"] not in CASES and each["kind"] != "stray_file"]
    assert list(map(line_of, others)) == []


@pytest.mark.long
def test_a_leak_is_removed_only_with_proof(tmp_path):
    cluster = prepared(tmp_path / "cluster").start("--no-daemons")
    try:
        bucket, drives = Bucket(cluster, "leaky", "packed"), Drives(cluster)
        part = bucket.part(bucket.upload())
        drives.erase(bucket.path())

        def details(**options):
            report = check_store(cluster.directory.etc, **{"repairs": True, "removal_age_s": 0, **options})
            found = [each for each in findings_of(report, "leaky") if each["kind"] == "unused"]
            return [(each["is_repaired"], each["detail"].partition("because ")[2]) for each in found]

        assert details(grace_s=3600) == []
        assert details(removal_age_s=3600) == [(False, "it was written recently")]
        assert details(bucket="leaky") == [(False, "only a check of all buckets can prove that")]
        with cluster.killed("n4"):
            assert details() == []
        Bucket(cluster, "other", "files").put()
        drives.lose_row("other/key")
        for file, _ in drives.bodies("other/key"):
            os.setxattr(file, "user.swift.metadata", b"nonsense")
        assert details() == []  # The object without a name may be their owner.
        drives.lose("other/key")
        assert details() == [(True, "")]

        def is_deleted():
            with Rounds([Part(cluster.directory.root, ())]) as rounds:
                rounds.run(("container-updater", "object-expirer"))
            return data_left(check_store(cluster.directory.etc)) == {}

        until(is_deleted, "the expirer has deleted the parts", 300)
        assert part.split("/")[1] not in drives.listed(part.split("/")[0])
    finally:
        cluster.close()
