"""Audits find the damage that SQLite does not, in files without page checksums, and keep what is intact."""

import json
import tarfile
from pathlib import Path

import pytest

from objstore.backend.daemon.database_auditor import DatabaseAuditor
from objstore.backend.daemon.pace import Pacer
from objstore.backend.daemon.pass_ import EVERYTHING, FAILURES
from objstore.core.listing import Selection
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.fs import Fs
from objstore.storage.db.container import generations
from objstore.storage.db.maintenance.audit import audit
from tests.support.databases import (
    LOGGER,
    VECTORS,
    account_databases,
    adopt_vector,
    container_databases,
    make_container,
    row,
    time_of,
    without_checksums,
)

PASSED = {"passed": 1}
QUARANTINED, REBUILT, SALVAGED = ({name: 1, FAILURES: 1} for name in ("quarantined", "reindexed", "salvaged"))
NAMES = ["first", "second", "third"]
QUOTA = {"X-Container-Meta-Quota-Bytes": ["1000", time_of(5).internal]}
RANGE = generations.note(".shards_AUTH_v/c-1", time_of(6).normal, 0)._replace(lower="lowest", upper="uppermost")


def audited(databases, tmp_path, *, has_peers=True):
    auditor = DatabaseAuditor("x", databases, Devices(tmp_path, False), LOGGER, Pacer(1), has_peers=lambda: has_peers)
    (counts,) = (auditor.run(job) for job in auditor.jobs(EVERYTHING))
    return counts


def filled(tmp_path):
    """Returns a bucket that was deleted and created again."""
    with without_checksums():
        broker = make_container(tmp_path)
    broker.delete(time_of(2))
    broker.put(time_of(3), QUOTA, lambda metadata: None, None, 0)
    broker.add_many([row(name, 7 + at, size=0x5151 + at, etag=f"etag{at}") for at, name in enumerate(NAMES)])
    broker.merge_shard_ranges([RANGE])
    assert audited(broker.database.shared, tmp_path) == PASSED
    return broker


def replace(broker, old, new):
    """Changes bytes behind SQLite's back, also in the free space."""
    path = Path(broker.database.location.current())
    data = path.read_bytes()
    assert old in data and len(old) == len(new)
    path.write_bytes(data.replace(old, new))
    broker.database.shared.handles.forget(str(path))


def listed(broker):
    return [item["name"] for item in json.loads(broker.listing(Selection(limit=100), 0))]


def markers(broker):
    location = broker.database.location
    return DamageMarkers(Fs(), location.device_path, location.datadir).of(location.hash)


# False alarms


@pytest.mark.parametrize("name", ["account", "container"])
def test_swifts_database_passes(tmp_path, name):
    databases = account_databases() if name == "account" else container_databases()
    hash_hex = {"container": "42b09ce727118572b774e41917ba3073", "account": "94fd51e6784fa988c20aca2b91087076"}[name]
    adopt_vector(tmp_path, databases, hash_hex)
    assert [audited(databases, tmp_path) for _ in range(2)] == [PASSED] * 2


@pytest.mark.long
@pytest.mark.parametrize("archive", sorted(VECTORS.parent.glob("directories/*.tar.*")), ids=lambda path: path.name)
def test_every_database_of_an_earlier_release_passes(tmp_path, archive):
    problems = []
    with tarfile.open(archive) as tar:
        for member in tar:
            parts = member.name.split("/")
            if member.isfile() and member.name.endswith(".db") and parts[-5:-4] in (["accounts"], ["containers"]):
                (path := tmp_path / "file.db").write_bytes(tar.extractfile(member).read())
                problems.append(audit(str(path), parts[-5]).problem)
    assert set(problems) == {""}


def test_a_trigger_in_other_words_and_another_index_pass(tmp_path):
    broker = filled(tmp_path)
    statements = (
        "DROP TRIGGER object_update",
        "CREATE TRIGGER object_update BEFORE UPDATE ON object BEGIN SELECT RAISE(ABORT, 'no'); END",
        "DROP INDEX ix_object_deleted_name",
        "CREATE INDEX ix_object_name ON object (name)",
    )
    broker.database.write(lambda connection: [connection.execute(each) for each in statements])
    assert audited(broker.database.shared, tmp_path) == PASSED


def test_an_audit_does_not_write_to_a_healthy_database(tmp_path):
    broker = filled(tmp_path)
    before = Path(broker.database.location.current()).read_bytes()
    assert audited(broker.database.shared, tmp_path) == PASSED
    assert Path(broker.database.location.current()).read_bytes() == before


# Settings

INVALID = {
    "metadata": (b'["1000"', b'Z"1000"'),
    "time of a setting": (b'"1700000005', b'"17000x0005'),
    "time of the deletion": (b"1700000002.0", b"1700000002,0"),
    "text": (b"Quota", b"Qu\xefta"),
    "shard range": (b"1700000006.0", b"17000q0006.0"),
    "column": (b"reported_bytes_used INTEGER", b"reported_bytes_usef INTEGER"),
    "type": (b"etag TEXT", b"etag TEXU"),
}


@pytest.mark.parametrize("has_peers", [True, False])
@pytest.mark.parametrize("what", INVALID)
def test_invalid_settings_cause_quarantine(tmp_path, what, has_peers):
    broker = filled(tmp_path)
    replace(broker, *INVALID[what])
    assert audited(broker.database.shared, tmp_path, has_peers=has_peers) == QUARANTINED


# Rows

ROWS = {"timestamp": (b"second1700000008", b"second1700000009"), "text": (b"etag1", b"et\xe1g1")}


@pytest.mark.parametrize("what", ROWS)
def test_a_replica_with_a_changed_row_is_replaced(tmp_path, what):
    broker = filled(tmp_path)
    replace(broker, *ROWS[what])
    assert audited(broker.database.shared, tmp_path) == QUARANTINED


@pytest.mark.parametrize(("what", "names"), [("text", ["first", "third"]), ("timestamp", NAMES)])
def test_the_only_replica_keeps_its_other_rows_under_a_marker(tmp_path, what, names):
    broker = filled(tmp_path)
    replace(broker, *ROWS[what])
    assert audited(broker.database.shared, tmp_path, has_peers=False) == SALVAGED
    assert markers(broker) == [f"{broker.database.location.hash}.db.pending"]
    assert listed(broker) == names and json.loads(broker.info().metadata) == QUOTA
    (kept,) = tmp_path.glob("*/quarantined/containers/*/*.rows")
    assert (b"second".hex().upper() in kept.read_text()) == ("second" not in names)
    assert audited(broker.database.shared, tmp_path) == PASSED


@pytest.mark.parametrize(
    ("old", "new"),
    [(b"second17", b"secone17"), (b"second17", b"secon\xe417"), (b"\x08\x08second17", b"\x09\x08second17")],
    ids=["name", "name that is not UTF-8", "deletion flag"],
)
def test_a_row_is_restored_from_the_index(tmp_path, old, new):
    broker = filled(tmp_path)
    before = broker.rows(Selection(limit=100), None), broker.info()
    replace(broker, old, new)
    assert audited(broker.database.shared, tmp_path) == REBUILT
    assert (broker.rows(Selection(limit=100), None), broker.info()) == before
    assert markers(broker) == []


# What can be derived


@pytest.mark.parametrize(
    "change",
    [
        (b"bytes_used + new.size", b"bytes_used - new.size"),
        (b"AS object_count", b"AS object_counu"),
        "DROP TRIGGER object_delete_policy_stat",
        "UPDATE container_info SET hash = 'x' || substr(hash, 2)",
        "UPDATE sqlite_sequence SET seq = 1 WHERE name = 'object'",
        "INSERT INTO incoming_sync (remote_id, sync_point) VALUES ('peer', 'x')",
    ],
    ids=str,
)
def test_what_can_be_derived_is_rebuilt_without_a_marker(tmp_path, change):
    broker = filled(tmp_path)
    before = broker.info()
    if isinstance(change, str):
        broker.database.write(lambda connection: connection.execute(change))
    else:
        replace(broker, *change)
    assert audited(broker.database.shared, tmp_path) == REBUILT
    assert (broker.info(), listed(broker), markers(broker)) == (before, NAMES, [])
    broker.add_many([row("first", 20, size=5)])
    assert audited(broker.database.shared, tmp_path) == PASSED


def test_a_replica_that_cannot_merge_its_pending_rows_is_replaced(tmp_path):
    broker = filled(tmp_path)
    broker.add_many([row("fourth")])
    replace(broker, b"chexor(hash, new.name", b"chexos(hash, new.name")
    assert audited(broker.database.shared, tmp_path) == QUARANTINED
