"""The backfill of databases, between real servers."""

from contextlib import closing
from pathlib import Path

from objstore.backend.consistency.sync_state import SyncStateStore, mark_stale
from objstore.core.wire.consistency import backfill
from objstore.replication.backfill import Backfill
from objstore.runtime.disk.fs import Fs
from tests.support.database_replicas import Replicas
from tests.support.storage_nodes import StorageNodes


def test_a_partition_that_takes_longer_than_one_response_is_completed(tmp_path, monkeypatch):
    monkeypatch.setattr(backfill, "TIME_BUDGET_S", 0.0)
    with StorageNodes(tmp_path, nodes=3) as nodes, closing(Replicas(nodes, "container")) as replicas:
        (stale, *_), partition = replicas.order("c0")
        names = [name for name in (f"c{number}" for number in range(999)) if replicas.order(name)[1] == partition][:4]
        for name in names:
            replicas.make(1, name)
        drive = Path(replicas.broker(0, "c0").database.location.device_path)
        mark_stale(Fs(), drive)
        states = SyncStateStore(drive.parent, tmp_path, "containers", replicas.clock)
        ask = replicas.replicator(stale.id).sender.peers.catch_up
        filling = Backfill(states, Fs(), replicas.clock, ask, ring_age_s=lambda: 3600.0)

        assert filling.catch_up(drive.name, filling.lacking(drive.name, replicas.ring, stale.id)) == 0
        assert [replicas.broker(0, name).exists for name in names] == [True] * 4
