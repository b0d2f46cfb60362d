"""`objstore check` names what is lost, rebuilds lost listings, and accepts a loss without recording a deletion."""

import json
import threading
from contextlib import closing
from pathlib import Path

import pytest

from objstore.backend.consistency.sync_state import mark_stale
from objstore.proxy.server.filter_services.bucket_names import table_of
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.runtime.disk.fs import Fs
from tests.support.cluster import objstore, until
from tests.support.planting import ACCOUNT, BODY, POLICIES, Bucket, Drives, prepared
from tests.support.store_check import accept_all_losses, check_store, problems_in

pytestmark = [pytest.mark.cluster, pytest.mark.long]
POLICY = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteBucket", "Resource": "arn:aws:s3:::box"}


class Store:
    """A cluster without daemons, with the bucket `box`."""

    def __init__(self, cluster):
        self.cluster, self.drives, self.etc = cluster, Drives(cluster), cluster.directory.etc

    def bucket(self, name="box", policy="packed"):
        return Bucket(self.cluster, name, policy)

    def findings(self, **options):
        found = check_store(self.etc, **options)["findings"]
        return sorted((each["kind"], each["key"], each["is_repaired"]) for each in found)

    def accept(self, **options):
        """Returns the consequences in the plan, by key. The store must be healthy afterwards."""
        plan, report = accept_all_losses(self.etc, **options)
        assert problems_in(report, ignored=["unused"]) == []
        return {each["key"]: each["consequence"] for each in plan}

    def deletions(self, container):
        return self.drives.sql(container, "SELECT name FROM object WHERE deleted")

    def destroy(self, path, count=None):
        """Overwrites the header of a database's replicas."""
        for file in self.drives.databases(path)[:count]:
            damaged = file.with_name("new")
            damaged.write_bytes(bytes(512) + file.read_bytes()[512:])
            damaged.rename(file)


@pytest.fixture
def store(tmp_path):
    cluster = prepared(tmp_path / "cluster")
    cluster.configure("app:container-server", "report_interval", 0.1, kind="container")
    with closing(cluster.start("--no-daemons")):
        yield Store(cluster)
        cluster.assert_no_traceback()


def status_of(bucket, key="key", query=""):
    return bucket.s3.ask("GET", f"/{bucket.name}/{key}".rstrip("/") + query).status


def contents(bucket):
    """Returns all that clients can list of a bucket."""
    listings = [bucket.ask("GET", query=query).body for query in ("", "?versions", "?uploads")]
    headers = bucket.cluster.request("HEAD", f"/{bucket.name}")[1]
    return listings, headers["x-container-object-count"], headers["x-container-bytes-used"]


def fill(bucket):
    bucket.ask("PUT", query="?policy", body=json.dumps({"Version": "2012-10-17", "Statement": [POLICY]}).encode())
    bucket.put("null é")
    bucket.keep_versions()
    bucket.put("history", b"first")
    bucket.put("history", b"second")
    bucket.ask("DELETE", "history", f"?versionId={bucket.put('history', b'removed')}")
    bucket.put("marked")
    bucket.ask("DELETE", "marked")
    bucket.upload("joined")
    bucket.upload("open", completes=False)
    bucket.put("cold", storage_class="COLD")


# Objects


def test_a_repair_restores_marked_copies_and_ends_markers_that_no_copy_replaces(store):
    for policy in POLICIES:
        bucket = store.bucket(policy, policy)
        bucket.put()
        store.drives.lose_with_markers(bucket.path(), 1)
    copies = store.drives.copies("packed/key")
    for place in store.drives.places():  # One of these is a handoff.
        if place not in [each[3] for each in copies]:
            DamageMarkers(Fs(), str(place.path), "objects").add(copies[0][2], ["1700000000.00000.data"])
    assert store.findings() == [("damaged_copy", "key", False)] * 3
    assert store.findings(repairs=True) == [("damaged_copy", "key", True)] * 3
    assert store.drives.markers() == [] == store.findings()


@pytest.mark.parametrize(("policy", "count"), [*((each, 3) for each in POLICIES), ("coded", 4)])
def test_a_lost_object_gets_markers_and_its_acceptance_records_no_deletion(store, policy, count):
    bucket = store.bucket(policy=policy)
    bucket.put("kept")
    bucket.put()
    store.drives.lose(bucket.path(), count)
    assert store.findings(repairs=True) == [("lost", "key", False)]
    assert len(store.drives.markers()) == count and {status_of(bucket) for _ in range(8)} == {503}
    assert store.accept()["key"].startswith("The key gets 404, and is no longer listed.")
    assert status_of(bucket) == 404 and bucket.s3.keys("/box") == ["kept"]
    assert store.drives.markers() == store.deletions("box") == store.drives.copies(bucket.path()) == []


def test_the_plan_says_which_version_becomes_current(store):
    bucket = store.bucket()
    bucket.keep_versions()
    first, second = bucket.put(body=b"first"), bucket.put(body=b"second")
    bucket.snapshot()
    bucket.ask("DELETE", "key")
    store.drives.lose_with_markers(bucket.version(second))
    kept = bucket.put("revealed")
    marker = bucket.ask("DELETE", "revealed").headers["x-amz-version-id"]
    store.drives.lose_with_markers(bucket.version(marker, "revealed"))
    plan, report = accept_all_losses(store.etc)
    assert [each["consequence"] for each in plan] == [
        "These snapshots no longer have the key: monday.",
        "The version is no longer listed. The key's current version stays the same.",
        f"The delete marker is no longer listed, and the older version {kept} becomes current unless it is lost too. "
        "This reveals a deleted object.",
    ]
    assert problems_in(report) == []
    assert bucket.ask("GET", query="?versions").texts("Version/VersionId") == [first, kept]
    assert bucket.s3.keys("/box") == ["revealed"] and status_of(bucket, "revealed") == 200


def test_a_lost_post_or_tombstone_is_named_and_its_acceptance_makes_the_listing_agree(store):
    bucket = store.bucket()
    for key, suffix in (("posted", ".meta"), ("deleted", ".ts")):
        bucket.put(key)
        for *_, hash_hex, place in store.drives.copies(bucket.path(key)):
            DamageMarkers(Fs(), str(place.path), "objects").add(hash_hex, [f"9000000000.00000{suffix}"])
    store.drives.sql("box", "DELETE FROM object WHERE name = 'deleted'")
    store.drives.sql("box", "INSERT INTO object VALUES (NULL, 'deleted', '9000000000.00000', 0, '', '', 1, 0)")
    plan = store.accept()
    assert "legal hold" in plan["posted"] and "is listed again" in plan["deleted"]
    assert bucket.s3.keys("/box") == ["deleted", "posted"]
    assert bucket.ask("GET", "deleted").body == bucket.ask("GET", "posted").body == BODY


def test_a_post_that_has_vanished_from_all_drives_is_found_by_its_row(store):
    bucket, change = store.bucket(policy="files"), {"x-object-meta-state": "posted"}
    for key in ("key", "once", "intact"):
        bucket.put(key)
        assert store.cluster.request("POST", f"/box/{key}", headers=change)[0] == 202
    until(lambda: store.findings() == [], "all replicas have the POSTs")
    for key, count in (("key", 3), ("once", 2)):
        for file, _ in store.drives.bodies(bucket.path(key))[:count]:
            next(Path(file).parent.glob("*.meta")).unlink()

    assert [each for each in store.findings(repairs=True) if not each[2]] == [("lost", "key", False)]
    assert [status_of(bucket, key) for key in ("key", "once", "intact")] == [503, 200, 200]
    assert "legal hold" in store.accept()["key"]
    assert bucket.ask("GET", "key").body == bucket.body


def test_an_object_with_a_lost_part_is_given_up_with_it_but_its_other_parts_stay(store):
    bucket = store.bucket()
    upload = bucket.upload()
    store.drives.corrupt(bucket.part(upload))
    assert "intact parts" in " ".join(each["consequence"] for each in accept_all_losses(store.etc, removal_age_s=0)[0])
    assert status_of(bucket) == 404 and bucket.s3.keys("/box") == [] == store.drives.markers()
    assert store.findings() == [("unused", "key", False)]


def test_parts_are_not_unused_while_a_marker_without_a_name_may_be_their_owner(store):
    bucket = store.bucket()
    bucket.upload()
    store.drives.lose_with_markers(bucket.path())
    store.drives.lose_row(bucket.path())
    (finding,) = check_store(store.etc, repairs=True, removal_age_s=0)["findings"]
    assert finding["kind"] == "lost" and finding["item"] == f"object with the hash {finding['hash']}"


def test_neither_a_minority_of_rows_nor_a_stale_drive_proves_a_loss(store):
    bucket = store.bucket()
    bucket.put("minority")
    store.drives.lose(bucket.path("minority"))
    store.drives.lose_row(bucket.path("minority"), 2)
    assert ("lost", "minority", False) in store.findings() and store.drives.markers() == []
    bucket.put()
    place = store.drives.copies(bucket.path())[0][3]
    store.drives.lose(bucket.path())
    mark_stale(Fs(), Path(place.path))
    plan, report = accept_all_losses(store.etc)
    assert [each["kind"] for each in report["findings"] if each["key"] == "key"] == ["unreachable"]
    assert "key" not in [each["key"] for each in plan] and store.drives.markers() == []


def test_an_acceptance_for_one_bucket_leaves_the_others(store):
    for bucket in (store.bucket("one"), store.bucket("two")):
        bucket.put(bucket.name)
        store.drives.lose_with_markers(bucket.path(bucket.name))
    assert list(store.accept(bucket="one")) == ["one"]
    assert store.findings() == [("lost", "two", False)]


# Listings


def test_a_repair_rebuilds_a_bucket_and_its_hidden_listings_while_a_client_writes(store):
    bucket = store.bucket()
    fill(bucket)
    before, policy = contents(bucket), bucket.ask("GET", query="?policy").body
    for container in ("box", "\0uploads\0box"):
        store.destroy(container)
    assert {kind for kind, *_ in store.findings()} == {"incomplete_listing"}
    assert status_of(bucket, "") == 503
    written, is_done = {}, threading.Event()

    def write():
        while not is_done.is_set():
            key = f"new-{len(written)}"
            written[key] = bucket.put(key)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        report = check_store(store.etc, repairs=True, removal_age_s=0, settle_s=0.5, bucket="box")
    finally:
        is_done.set()
        writer.join()
    assert problems_in(report) == [] == store.drives.markers()
    assert written and set(written) <= set(bucket.s3.keys("/box"))
    for key, version in written.items():
        bucket.ask("DELETE", key, f"?versionId={version}")
    assert contents(bucket) == before and bucket.ask("GET", query="?policy").body == policy


def test_the_lost_seals_of_snapshots_are_reported(store):
    bucket = store.bucket()
    bucket.keep_versions()
    bucket.put()
    bucket.snapshot()
    store.destroy("box")
    (finding,) = check_store(store.etc, repairs=True)["findings"]
    assert finding["is_repaired"] and "the seals of the snapshots monday are lost" in finding["detail"]


def test_a_repair_rebuilds_an_account_from_its_buckets(store):
    for name in ("one", "two"):
        store.bucket(name).put()
    store.destroy(f"/{ACCOUNT}")
    assert store.findings(repairs=True) == [("incomplete_listing", "", True)]
    _, headers, body = store.cluster.request("GET", "")
    assert body.split() == [b"one", b"two"] and headers["x-account-bytes-used"] == str(2 * len(BODY))


@pytest.mark.parametrize("is_created_again", [False, True])
def test_an_account_that_has_vanished_with_its_second_copies_gets_its_buckets_back(store, is_created_again):
    store.bucket("old").put()
    until(
        lambda: store.findings() == [] and store.cluster.request("GET", "")[1]["x-account-bytes-used"] != "0", "a row"
    )
    store.drives.lose_database(f"/{ACCOUNT}")
    store.drives.lose_second_copies(f"/{ACCOUNT}")
    if is_created_again:
        until(lambda: store.cluster.request("PUT", "/new")[0] < 300, "a new bucket creates the account")
    found = check_store(store.etc, repairs=True, grace_s=3600)["findings"]
    assert [each["kind"] for each in found] == ["unlisted" if is_created_again else "lost_listing"]
    store.accept()
    until(lambda: b"old" in store.cluster.request("GET", "")[2].split(), "the bucket is listed")


@pytest.mark.parametrize("has_second_copies", [True, False])
def test_a_lost_table_of_names_gets_its_claims_back(store, has_second_copies):
    store.bucket().ask("PUT")
    table = f"/{table_of('box')}"
    store.destroy(table)
    if has_second_copies:
        assert store.findings(repairs=True) == [("incomplete_listing", "", True)]
    else:
        store.drives.lose_second_copies(table)
        store.accept()
    assert store.findings() == [] and store.drives.markers() == []
    assert store.drives.listed(table) == [f"box/{ACCOUNT}"]


@pytest.mark.parametrize("count", [3, 4])
def test_without_a_second_copy_an_operator_confirms_the_salvaged_settings(store, count):
    bucket = store.bucket()
    fill(bucket)
    before, policy = contents(bucket), bucket.ask("GET", query="?policy").body
    store.destroy("box", count)
    store.drives.lose_second_copies("box")
    assert store.findings(repairs=True, removal_age_s=0) == [("lost_listing", "", False)]
    plan = store.accept()[""]
    assert "X-Container-Sysmeta-Versions-Enabled: True" in plan and "s3:DeleteBucket" in plan
    until(lambda: status_of(bucket, "") == 200, "the bucket is listed")
    assert contents(bucket) == before and bucket.ask("GET", query="?policy").body == policy


def test_without_any_file_the_versioning_is_inferred(store):
    bucket = store.bucket(policy="coded")
    fill(bucket)
    before = contents(bucket)
    store.drives.lose_database("box")
    store.drives.lose_second_copies("box")
    assert store.findings(repairs=True, removal_age_s=0) == [("lost_listing", "", False)]
    assert len(store.drives.markers()) == 4
    assert "policy coded" in (text := store.accept()[""]) and "are gone; set them again" in text
    until(lambda: status_of(bucket, "") == 200, "the bucket is listed")
    assert contents(bucket) == before


def test_the_data_of_a_falsely_deleted_bucket_is_not_unused(store):
    store.bucket().upload()
    store.drives.sql("box", "UPDATE container_info SET delete_timestamp = '9000000000.00000_0000000000000001'")
    assert "unused" not in {kind for kind, *_ in store.findings(repairs=True, removal_age_s=0)}
    assert store.cluster.request("GET", "")[2].split() == [b"box"]


# The command


def test_the_command_shows_its_plan_needs_a_confirmation_and_refuses_while_a_drive_is_silent(store):
    bucket, directory = store.bucket(), store.cluster.directory.root
    bucket.put()
    store.drives.corrupt(bucket.path())

    def check(*words):
        code, output, error = objstore("check", "--cluster", directory, *words)
        return code, output + error

    def damage():
        reasons = json.loads(objstore("status", "--cluster", directory, "--json")[1])["reasons"]
        return [each["text"] for each in reasons if each["what"] == "damaged"]

    assert check("--yes")[0] == check("--accept-loss", "--json")[0] == 2
    code, text = check("--read-data")
    assert code == 1 and "Lost for good: 1; --accept-loss" in text
    assert damage() == ["the last check could not read 1 item of admin/box"]
    code, text = check("--accept-loss")
    assert code == 2 and "corrupt: admin/box/key" in text and "Afterwards: The key gets 404" in text
    assert "nothing was changed" in text and bucket.s3.keys("/box") == ["key"]
    store.cluster.kill_node("n4")
    code, text = check("--accept-loss", "--yes")
    assert code == 4 and "no loss can be accepted while n4" in text
    assert objstore("node", "start", "--cluster", directory, "n4")[0] == 0
    until(lambda: not check_store(store.etc)["silent"], "the node responds")
    code, text = check("--accept-loss", "--yes", "--json")
    assert code == 0 and json.loads(text)["accepted"] == 1
    assert bucket.s3.keys("/box") == [] == damage()
