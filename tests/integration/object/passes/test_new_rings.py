"""A pass works by the ring that is current when it begins, not by the one that its predecessor saw."""

from contextlib import closing

import pytest

from objstore.backend.consistency.sync_state import STALE_PARTITIONS
from objstore.core.policy import ErasureScheme
from objstore.object.passes import local_rings
from objstore.object.passes.replicate import factory as replicate
from objstore.object.passes.replicate.settings import ObjectReplicatorSettings
from objstore.ring.policy_rings import policy_ring
from objstore.ring.reload import ReloadingRing
from tests.support.new_drive import move_to_new_drive
from tests.support.reconstruction import CodedDrives, daemon_context
from tests.support.replication import run_pass
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(autouse=True)
def every_access_checks_the_ring_file(monkeypatch):
    monkeypatch.setattr(local_rings, "policy_ring", lambda *which: ReloadingRing(policy_ring(*which).path, 0.0))


def test_the_reconstructor_reports_a_drive_that_was_added_since_its_last_pass(tmp_path):
    with StorageNodes(tmp_path, nodes=4, scheme=ErasureScheme(2, 2)) as nodes, closing(CodedDrives(nodes)) as drives:
        assert not drives.run(0)[STALE_PARTITIONS]
        moved = len(move_to_new_drive(nodes).moves)
        assert drives.run(0)[STALE_PARTITIONS] == moved > 0


def test_the_replicator_reports_a_drive_that_was_added_since_its_last_pass(tmp_path):
    with StorageNodes(tmp_path) as nodes:
        replicator = replicate.factory(daemon_context(nodes, 0, "object-replicator", ObjectReplicatorSettings))
        with closing(replicator.threads):
            assert STALE_PARTITIONS not in run_pass(replicator)
            moved = len(move_to_new_drive(nodes).moves)
            assert run_pass(replicator).get(STALE_PARTITIONS) == moved > 0
