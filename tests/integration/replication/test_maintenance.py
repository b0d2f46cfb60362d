"""The replicator compacts packed logs at the end of a pass, within a budget."""

import errno
import os

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING, FAILURES, PassScope
from objstore.object.passes.replicate import maintenance
from objstore.object.passes.replicate.maintenance import STEPS, MaintenanceJob
from objstore.runtime.disk.fs import Fs
from tests.support.packed import shrink_limits
from tests.support.replication import make_replicator, run_pass
from tests.support.storage_nodes import StorageNodes

CONTAINER = "/v1/AUTH_a/c"


@pytest.fixture
def nodes(tmp_path, monkeypatch):
    """A node whose log is mostly overwritten versions."""
    shrink_limits(monkeypatch)
    with StorageNodes(tmp_path, nodes=1) as running:
        proxy = running.proxy()
        proxy.put(CONTAINER)
        for number in range(30):
            assert proxy.put(f"{CONTAINER}/{number % 2}", body=b"version %02d" % number * 50).status == 201
        yield running


def volume_bytes(nodes):
    return b"".join(path.read_bytes() for path in nodes.device_root(0).glob("sd0/objects/packed/*.v1"))


def maintenance_jobs(nodes, scope):
    return [job for job in make_replicator(nodes, 0).jobs(scope) if isinstance(job, MaintenanceJob)]


def test_a_pass_reclaims_the_space_while_the_server_runs(nodes):
    before, counts = len(volume_bytes(nodes)), run_pass(make_replicator(nodes, 0))
    assert counts[STEPS] and not counts.get(FAILURES)
    assert len(volume_bytes(nodes)) < before / 2 and b"version 00" not in volume_bytes(nodes)
    assert [nodes.proxy().get(f"{CONTAINER}/{name}").body[:10] for name in "01"] == [b"version 28", b"version 29"]


@pytest.mark.long
def test_a_pass_leaves_the_rest_to_the_next_one_when_its_time_is_used_up(nodes, monkeypatch):
    monkeypatch.setattr(maintenance, "BUDGET_S", 0.0)
    replicator = make_replicator(nodes, 0)
    assert [run_pass(replicator)[STEPS] for _ in range(2)] == [1, 1]


def test_a_failing_drive_counts_as_a_failure_of_the_pass(nodes, monkeypatch, caplog):
    def fail(*_):
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    monkeypatch.setattr(Fs, "sync_data", fail)
    assert run_pass(make_replicator(nodes, 0))[FAILURES] == 1
    assert "sd0/objects: maintenance" in caplog.text


@pytest.mark.long
def test_only_whole_passes_have_maintenance_and_for_every_policy(nodes):
    assert [(job.device, job.policy_index) for job in maintenance_jobs(nodes, EVERYTHING)] == [("sd0", 0), ("sd0", 2)]
    assert maintenance_jobs(nodes, PassScope(partitions=frozenset({1}))) == []
