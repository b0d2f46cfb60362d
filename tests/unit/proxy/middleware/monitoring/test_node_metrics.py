"""middleware/monitoring/node_metrics.py: metrics from the recon cache, the drives, the rings and the certificate."""

import datetime
import json
import os
import time

import pytest

from objstore import __version__
from objstore.backend.daemon.audit_record import DAY_S, FILE_NAME, AuditRecord
from objstore.backend.daemon.sharding_reports import ShardingReport
from objstore.proxy.middleware.monitoring.node_metrics import DEFINITIONS, NodeMetrics, StorageMetricSources
from objstore.proxy.middleware.monitoring.recon_drives import ReconDrives
from objstore.ring.formats.ring_file import save
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.runtime.disk.fs import Fs
from tests.support.certificates import make_authority
from tests.support.rings import make_ring


@pytest.fixture
def node(tmp_path):
    for name in ("devices/sdb1", "devices/sdb2", "swift", "cache"):
        (tmp_path / name).mkdir(parents=True)
    return tmp_path


def tell(node, kind, **entries):
    (node / "cache" / f"{kind}.recon").write_text(json.dumps(entries))


def shown(metrics):
    """Metric → label values → value."""
    return {
        family.definition.name: {tuple(sample.labels.values()): sample.value for sample in family.samples}
        for family in metrics.families()
    }


def storage(node, kind="object"):
    return shown(
        NodeMetrics(
            node / "swift", None, StorageMetricSources(kind, node / "cache", ReconDrives(node / "devices", False))
        )
    )


def test_rings_and_the_release(node):
    metrics = NodeMetrics(node / "swift")
    save(make_ring(version=7), node / "swift" / "object-1.ring.gz")
    (node / "swift" / "account.ring.gz").write_text("no ring")
    found = shown(metrics)
    assert found["objstore_ring_version"] == {("object-1",): 7}
    assert found["objstore_build_info"] == {(__version__,): 1}
    save(make_ring(version=8), node / "swift" / "object-1.ring.gz")
    assert shown(metrics)["objstore_ring_version"] == {("object-1",): 8}


def test_the_findings_of_the_reconstructor(node):
    (node / "swift" / "swift.conf").write_text(
        "[swift-hash]\nswift_hash_path_suffix = s\n[storage-policy:0]\nname = cold\n"
    )
    policies = {"0": {"tolerance": 1, "degraded": 40, "lost": 2}, "1": {"tolerance": "x"}, "y": 7}
    tell(node, "object", reconstruction_stats={"policies": policies}, reconstruction_progress={"done": 12, "total": 52})
    found = storage(node)
    names = ("spare_fragments", "degraded_objects", "lost_objects")
    assert [found[f"objstore_erasure_{name}"] for name in names] == [{("cold",): 1}, {("cold",): 40}, {("cold",): 2}]
    assert found["objstore_reconstruction_fragments"] == {("restored",): 12, ("waiting",): 40}
    assert storage(node, "container")["objstore_erasure_spare_fragments"] == {}


def test_the_recent_reports_of_the_sharder(node):
    reports = [("a/b", 9, 1, 5.0, "", time.time()), ("a/c", 1, 2, 70.0, "", time.time()), ("a/d", 1, 4, 999.0, "", 0)]
    tell(node, "container", shard_changes=[ShardingReport(*each)._asdict() for each in reports])
    found = storage(node, "container")
    assert (found["objstore_sharding_changes"], found["objstore_sharding_stalled_seconds"]) == ({(): 3}, {(): 70})


def test_the_end_of_the_certificate(node):
    until = datetime.datetime(2031, 2, 3, tzinfo=datetime.UTC)
    file = node / "x.pem"
    os.replace(make_authority(node).issue("a.example", until=until.replace(tzinfo=None)), file)
    found = shown(NodeMetrics(node / "swift", file))
    assert found["objstore_certificate_expiry_timestamp_seconds"] == {(): until.timestamp()}
    for content in ("no certificate", None):
        file.write_text(content) if content else file.unlink()
        assert not shown(NodeMetrics(node / "swift", file))["objstore_certificate_expiry_timestamp_seconds"]


def test_drives(node):
    disks = [{"path": "/srv/node/sdb1", "kernel_name": "sdb1", "errors": 3}]
    tell(node, "drive", drive_audit_errors=3, drive_audit_devices=disks)
    found = storage(node)
    assert found["objstore_drive_mounted"] == {("sdb1",): 1, ("sdb2",): 1}
    assert found["objstore_drive_errors"] == {("sdb1",): 3, ("sdb2",): 0}
    assert found["objstore_drive_size_bytes"]["sdb1",] > found["objstore_drive_available_bytes"]["sdb1",] > 0


def test_a_drive_that_is_not_mounted_has_no_size(node):
    metrics = NodeMetrics(
        node / "swift", None, StorageMetricSources("object", node / "cache", ReconDrives(node / "devices", True))
    )
    found = shown(metrics)
    assert found["objstore_drive_mounted"] == {("sdb1",): 0, ("sdb2",): 0}
    assert found["objstore_drive_size_bytes"] == found["objstore_drive_errors"] == {}


def test_queues(node):
    stats = {"failures_oldest_timestamp": 5.5}
    tell(node, "object", async_pending=4, object_updater_stats=stats, replication_last=9.5, quarantined_items=2)
    tell(node, "container", replication_last=8.5, quarantined_items=1)
    found = storage(node)
    assert found["objstore_async_pendings"] == {(): 4}
    assert found["objstore_async_pending_oldest_timestamp_seconds"] == {(): 5.5}
    assert found["objstore_quarantined_items"] == {("object",): 2}
    assert found["objstore_replication_timestamp_seconds"] == {("object",): 9.5}
    found = storage(node, "container")
    assert (found["objstore_quarantined_items"], "objstore_async_pendings" in found) == ({("container",): 1}, False)


def test_damage_markers_are_counted_by_drive_and_kind(node):
    for datadir in ("objects", "objects-1", "containers"):
        DamageMarkers(Fs(), str(node / "devices" / "sdb1"), datadir).add("a" * 32, ["one", "two"])
    assert storage(node)["objstore_damaged_items"] == {("sdb1", "object"): 2, ("sdb2", "object"): 0}
    assert storage(node, "container")["objstore_damaged_items"][("sdb1", "container")] == 1


def test_daemons_of_the_servers_kind(node):
    def entry(started, elapsed, failures, success):
        totals = {"jobs": 1, "success": success}
        return {"started": started, "elapsed": elapsed, "failures": failures, "totals": totals}

    tell(
        node,
        "daemons",
        **{
            "object-updater": entry(1.0, 2.0, 0, 5),
            "object-replicator #0": entry(30.0, 2.0, 1, 5),
            "object-replicator #1": entry(20.0, 4.0, 2, 6),
            "container-updater": entry(1.0, 2.0, 0, 5),
        },
    )
    found = storage(node)
    updater, replicator = ("object-updater",), ("object-replicator",)
    assert found["objstore_daemon_pass_start_timestamp_seconds"] == {updater: 1.0, replicator: 20.0}
    assert found["objstore_daemon_pass_duration_seconds"] == {updater: 2.0, replicator: 4.0}
    assert found["objstore_daemon_pass_failures"] == {updater: 0, replicator: 3}
    assert found["objstore_daemon_items_total"]["object-replicator", "success"] == 11


@pytest.mark.parametrize("value", [None, "x", [1], {"a": "b"}, True, float("nan"), float("inf")])
def test_what_is_no_number_is_left_out(node, value):
    entry = {"started": value, "elapsed": value, "failures": value, "totals": value}
    tell(node, "object", async_pending=value, object_updater_stats=value, replication_last=value)
    tell(node, "drive", drive_audit_errors=1, drive_audit_devices=value)
    tell(node, "daemons", **{"object-updater": entry, "object-auditor": value})
    found = storage(node)
    assert not any(numbers for name, numbers in found.items() if "daemon" in name or "async" in name)


def test_a_node_without_anything_says_what_it_can(tmp_path):
    found = storage(tmp_path)
    assert {name for name, numbers in found.items() if numbers} == {
        "objstore_node_seen_timestamp_seconds", "objstore_build_info"
    }  # fmt: skip
    assert set(found) == {definition.name for definition in DEFINITIONS}


def test_the_age_of_verification_is_infinite_without_an_audit_and_becomes_overdue_even_then(node):
    now_s = time.time()
    for name in ("sdb1/objects", "sdb1/objects-1", "sdb1/containers", "sdb2/objects"):
        (node / "devices" / name).mkdir()
    for name, days in (("sdb1/objects", 2), ("sdb1/objects-1", 9)):
        record = AuditRecord(now_s - 50 * DAY_S, 30 * DAY_S, now_s - days * DAY_S)
        (node / "devices" / name / FILE_NAME).write_bytes(record.encode())
    os.utime(node / "devices" / "sdb2/objects", (now_s - 31 * DAY_S,) * 2)

    def days(kind, name):
        found = storage(node, kind)[f"objstore_verification_{name}_seconds"]
        return {device: round(value / DAY_S, 0) for (device, _), value in found.items()}

    assert days("object", "age") == {"sdb1": 9, "sdb2": float("inf")}
    assert days("object", "remaining") == {"sdb1": 21, "sdb2": -1}
    assert days("container", "remaining") == {"sdb1": 30} and days("account", "age") == {}
