"""`objstore check` finds damage that leaves a database's pages valid, and repairs it from the objects or the majority.

Each case has a bucket of its own in one cluster. The statements stand for damage that no checksum or sum has seen.
"""

import json
from types import SimpleNamespace

import pytest

from tests.support.planting import ACCOUNT, Bucket, Drives, prepared
from tests.support.store_check import check_store, line_of

pytestmark = [pytest.mark.cluster, pytest.mark.long]
REPLICAS = 4
"""Those of a listing. A quick check reads the rows of one, so it is sure to find only damage that all of them have."""
COLUMNS = "name, created_at, size, content_type, etag, deleted, storage_policy_index"
ROWS = f"SELECT {COLUMNS} FROM object ORDER BY name"
QUOTA = "UPDATE container_info SET metadata = replace(metadata, '\"900000\"', '\"{}\"')"


def changed(column, value):
    """Returns statements that change a column of the only row, and leave the hash as it is."""
    return [
        f"INSERT INTO object ({COLUMNS}) SELECT {COLUMNS.replace(column, value)} FROM object",
        "DELETE FROM object WHERE ROWID = (SELECT min(ROWID) FROM object)",
    ]


CASES = {
    # The kind of finding, the number of damaged replicas, whether a check without --read-data must find it, the damage.
    "size-once": ("outdated_row", 1, False, changed("size", "size + 8")),
    "size-everywhere": ("outdated_row", REPLICAS, True, changed("size", "size + 8")),
    "etag-twice": ("outdated_row", 2, False, changed("etag", "'other'")),
    "etag-encrypted": ("outdated_row", REPLICAS, True, changed("etag", "'other'")),
    "etag-multipart": ("outdated_row", 1, False, changed("etag", "'other'")),
    "content-type": ("outdated_row", 1, False, changed("content_type", "'text/plaio'")),
    "current-versioned": ("corrupt_copy", 1, True, ["DELETE FROM objstore_current"]),
    "count": ("corrupt_copy", 1, False, ["UPDATE policy_stat SET bytes_used = 1"]),
    "trigger": ("corrupt_copy", 1, False, ["DROP TRIGGER object_delete_policy_stat"]),
    "setting": ("corrupt_copy", 1, True, [QUOTA.format(990000)]),
}


def state_of(drives, name):
    """Returns what each replica has, by leaving out one more replica at a time."""
    queries = ROWS, "SELECT bytes_used, metadata FROM container_stat"
    found = [[drives.sql(name, query, count=count) for query in queries] for count in range(1, REPLICAS + 1)]
    return [(rows, size, json.loads(metadata)) for rows, ((size, metadata),) in found]


def findings_of(report, name):
    return [each for each in report["findings"] if (each["account"], each["bucket"]) == (ACCOUNT, name)]


@pytest.fixture(scope="module")
def checked(tmp_path_factory):
    cluster = prepared(tmp_path_factory.mktemp("contents") / "cluster")
    cluster.configure("app:container-server", "report_interval", 0.1, kind="container")
    cluster.start("--no-daemons")
    try:
        drives, etc, found = Drives(cluster), cluster.directory.etc, SimpleNamespace(before={})
        for name in (*CASES, "undecided"):
            bucket = Bucket(cluster, name, "packed")
            assert cluster.request("POST", f"/{name}", headers={"X-Container-Meta-Quota-Bytes": "900000"})[0] == 204
            if "versioned" in name:
                bucket.keep_versions()
            if "multipart" in name:
                bucket.upload()
            else:
                bucket.put(**{"server_side_encryption": "AES256"} if "encrypted" in name else {})
        assert len(drives.databases("undecided")) == REPLICAS
        cluster.stop()  # A server would compare a changed setting with its second copy, which reveals the damage.
        for name, (_, count, _, statements) in CASES.items():
            found.before[name] = state_of(drives, name)
            for statement in statements:
                drives.sql(name, statement, count=count)
        drives.sql("undecided", QUOTA.format(910000), count=1)
        drives.sql("undecided", QUOTA.format(920000), count=2)
        for name in ("setting", "undecided"):
            drives.lose_second_copies(name)
        cluster.start("--no-daemons")
        found.quick, found.read = check_store(etc, read_share=0), check_store(etc)
        found.repair, found.after = check_store(etc, repairs=True), check_store(etc)
        found.now = {name: state_of(drives, name) for name in (*CASES, "undecided")}
        yield found
        cluster.assert_no_traceback()
    finally:
        cluster.close()


@pytest.mark.parametrize("name", CASES)
def test_the_damage_is_found_on_its_replicas_and_repaired(checked, name):
    kind, count, is_quick, _ = CASES[name]
    for report in [checked.read, checked.repair, *[checked.quick] * is_quick]:
        found = findings_of(report, name)
        assert [(each["kind"], len(each["drives"])) for each in found] == [(kind, count)], list(map(line_of, found))
    assert findings_of(checked.repair, name)[0]["is_repaired"]
    assert findings_of(checked.after, name) == []
    assert checked.now[name] == checked.before[name]


def test_a_setting_without_a_majority_is_reported_and_not_spread(checked):
    (finding,) = findings_of(checked.after, "undecided")
    assert not finding["is_repairable"]
    assert "x-container-meta-quota-bytes; set it again" in finding["detail"]
    quotas = [metadata["X-Container-Meta-Quota-Bytes"][0] for *_, metadata in checked.now["undecided"]]
    assert quotas == ["910000", "920000", "900000", "900000"]
