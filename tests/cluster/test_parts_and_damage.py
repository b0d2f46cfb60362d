"""The upload reaper and the expirer delete the parts of an upload only with proof, whatever is damaged.

Each case damages its own bucket on all replicas, as damage on a single drive does. The daemons then run in new
processes two days and ten days later.
"""

import time
from contextlib import closing
from types import SimpleNamespace

import pytest

from objstore.core.uploads import hidden_container
from objstore.core.wire.container_change import confirmed
from objstore.jobs.reap.uploads import ROTATION_S
from objstore.runtime.clock import SystemClock
from objstore.storage.db.maintenance.check import names_in
from tests.support.cluster import until
from tests.support.databases import container_databases
from tests.support.late_daemons import run_late
from tests.support.planting import ACCOUNT, Bucket, Drives, prepared

pytestmark = pytest.mark.cluster

SOON, AFTER_A_WEEK, NEVER = "soon", "after a week", "never"
CASES = {}
POLICIES = ("packed", "coded")


def case(deleted):
    """Registers a function that stores an upload, damages something, and returns the upload's id."""

    def register(plant):
        for policy in POLICIES:
            CASES[f"{plant.__name__.replace('_', '-')}-{policy}"] = plant, policy, deleted

    return register


def old_version(bucket):
    """Stores an upload as a noncurrent version, and returns both ids."""
    bucket.keep_versions()
    upload = bucket.upload()
    version = bucket.ask("HEAD", "key").headers["x-amz-version-id"]
    bucket.put()
    return upload, version


def edit_rows(drives, container, old, new):
    """Changes a text in the rows of a container, as a damaged byte does: no trigger notices it."""
    for file in drives.databases(container):
        data = file.read_bytes()
        assert old in data
        with file.open("r+b") as opened:
            # The change counter makes the servers drop the pages that they have cached.
            counter = (int.from_bytes(data[24:28]) + 1).to_bytes(4)
            opened.write(data[:24] + counter + data[28:92] + counter + data[96:].replace(old, new))


@case(NEVER)
def intact(bucket, drives):
    return bucket.upload()


@case(SOON)
def deleted(bucket, drives):
    upload = bucket.upload()
    bucket.ask("DELETE", "key")
    return upload


@case(SOON)
def expired(bucket, drives):
    upload = bucket.upload()
    drives.change(bucket.path(), "DELETE")
    drives.lose_row(bucket.path())
    return upload


@case(SOON)
def expired_version(bucket, drives):
    upload, version = old_version(bucket)
    drives.change(bucket.version(version), "DELETE")
    drives.lose_row(bucket.version(version))
    return upload


@case(SOON)
def deleted_with_its_bucket(bucket, drives):
    upload = bucket.upload()
    drives.erase(bucket.path())
    bucket.ask("DELETE")
    return upload


@case(AFTER_A_WEEK)
def vanished(bucket, drives):
    upload = bucket.upload()
    drives.erase(bucket.path())
    return upload


@case(NEVER)
def lost_bucket(bucket, drives):
    upload = bucket.upload()
    drives.lose_database(bucket.name)
    return upload


@case(NEVER)
def open_in_a_lost_bucket(bucket, drives):
    upload = bucket.upload(completes=False)
    drives.lose_database(bucket.name)
    return upload


@case(NEVER)
def open_without_its_row(bucket, drives):
    upload = bucket.upload(completes=False)
    drives.lose_row(f"{hidden_container(bucket.name)}/\0open\0key\0{upload}")
    return upload


@case(NEVER)
def recreated_bucket(bucket, drives):
    upload, _ = old_version(bucket)
    drives.lose_database(bucket.name)
    drives.lose_second_copies(bucket.name)
    until(
        lambda: bucket.cluster.request("PUT", f"/{bucket.name}", headers={"X-Storage-Policy": bucket.policy})[0] < 300,
        "the bucket",
    )
    return upload


@case(NEVER)
def false_deletion(bucket, drives):
    upload, _ = old_version(bucket)
    drives.sql(
        bucket.name, "UPDATE container_info SET delete_timestamp = ?", (confirmed(SystemClock().now()).internal,)
    )
    return upload


@case(NEVER)
def lost_manifest(bucket, drives):
    upload = bucket.upload()
    drives.lose(bucket.path())
    return upload


@case(NEVER)
def lost_version(bucket, drives):
    upload, version = old_version(bucket)
    drives.lose(bucket.version(version))
    return upload


@case(NEVER)
def lost_row(bucket, drives):
    upload, version = old_version(bucket)
    bucket.ask("DELETE", "key")
    drives.lose_row(bucket.version(version))
    return upload


@case(NEVER)
def damaged_parameter(bucket, drives):
    upload, version = old_version(bucket)
    edit_rows(drives, bucket.version(version).split("/")[0], b"s3_etag", b"s3_etaf")
    return upload


@case(NEVER)
def released_although_an_unlisted_version_shares_them(bucket, drives):
    upload, version = old_version(bucket)
    bucket.restore(version)
    restored = bucket.ask("HEAD", "key").headers["x-amz-version-id"]
    bucket.put()
    bucket.ask("DELETE", "key", f"?versionId={version}")
    drives.lose_row(bucket.version(restored))
    return upload


def queued_deletions(cluster):
    """Returns the paths that the expiry queue has or had. The expirer itself waits for running downloads."""
    found = set()
    with closing(container_databases()) as databases:
        for file in cluster.directory.root.glob("nodes/*/*/containers/*/*/*/*.db"):
            if names_in(file)[0] == ".expiring_objects":
                database = databases.at(str(file.parents[4]), file.parts[-4], file.parts[-2])
                rows = database.read(lambda connection: connection.execute("SELECT name FROM object").fetchall())
                found |= {name.partition("-")[2] for (name,) in rows}
    return found


@pytest.fixture(scope="module")
def swept(request, tmp_path_factory):
    """When the parts of each case were deleted, and the log of the daemons."""
    cluster = prepared(tmp_path_factory.mktemp("parts") / "cluster")
    cluster.configure("app:container-server", "report_interval", 0.1, kind="container")
    cluster.start("--no-daemons")
    try:
        drives, parts = Drives(cluster), {}
        for name, (plant, policy, _) in CASES.items():
            if request.param == "all" or policy == "packed":
                bucket = Bucket(cluster, name, policy)
                parts[name] = bucket.part(plant(bucket, drives))
        listed = "SELECT name FROM container"
        wanted = {(hidden_container(name),) for name in parts}
        until(lambda: wanted <= set(drives.sql(f"/{ACCOUNT}", listed)), "the account lists the uploads")
        found = SimpleNamespace(deleted=dict.fromkeys(parts, NEVER), log="")
        # Both passes run in the middle of a turn, so that the node which has found an orphan examines it again.
        shift_days = (ROTATION_S / 2 - time.time() % ROTATION_S) / 86400
        for when, days in ((SOON, 2 + shift_days), (AFTER_A_WEEK, 10 + shift_days)):
            found.log += run_late(cluster.directory.root, days, "account-upload-reaper", "object-expirer")
            queued = queued_deletions(cluster)
            for name, part in parts.items():
                if found.deleted[name] == NEVER and f"{ACCOUNT}/{part}" in queued:
                    found.deleted[name] = when
        yield found
        cluster.assert_no_traceback()
    finally:
        cluster.close()


with_any_cases = pytest.mark.parametrize(
    "swept", [pytest.param("all", marks=pytest.mark.long), "essential"], indirect=True
)


@with_any_cases
def test_parts_are_deleted_only_with_proof(swept):
    assert {name: when for name, when in swept.deleted.items() if when != CASES[name][2]} == {}, swept.log


@with_any_cases
def test_the_log_names_each_bucket_that_is_lost(swept):
    assert "bucket='lost-bucket-packed': no upload is removed" in swept.log
    assert "bucket='intact-packed'" not in swept.log
