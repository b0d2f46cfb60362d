"""Concurrent transfers of one database to one peer, as by the replicator and by a read repair."""

from contextlib import closing

import pytest

from objstore.backend.peers.database_replication import CallSucceeded, DatabaseLocation, DatabasePeers
from objstore.replication.databases.file_transfer import DatabaseFileSender
from tests.support.database_replicas import Replicas, rows
from tests.support.storage_nodes import StorageNodes


class InterruptedPeers(DatabasePeers):
    """Calls `meanwhile` after the first piece, and records the names of the uploaded files."""

    def __init__(self, pool):
        super().__init__(pool, conn_timeout_s=20, node_timeout_s=20)
        self.names, self.meanwhile = set(), []

    def upload(self, place, name, offset, data):
        self.names.add(name)
        response = super().upload(place, name, offset, data)
        if self.meanwhile:
            self.meanwhile.pop()()
        return response


@pytest.fixture
def replicas(tmp_path):
    with StorageNodes(tmp_path) as nodes, closing(Replicas(nodes, "container")) as replicas:
        yield replicas


def test_each_sender_has_its_own_file_and_later_ones_reuse_the_names(replicas, monkeypatch):
    monkeypatch.setattr("objstore.replication.databases.file_transfer.PIECE_BYTES", 16384)
    broker, _ = replicas.make_all(count=2)
    broker.add_many(rows("a", "b"))
    (_, peer, *_), partition = replicas.order()
    database, sender_id = broker.database, replicas.state(0).id
    place, peers = DatabaseLocation(peer, partition, database.location.hash), InterruptedPeers(replicas.pool)
    responses = []

    def send():
        path = database.location.current()
        responses.append(DatabaseFileSender(peers).send(database, path, sender_id, place, is_merge=True))

    for _ in range(2):
        peers.meanwhile.append(send)
        send()
    assert [type(each) for each in responses] == [CallSucceeded] * 4
    assert (replicas.names_in(1), len(peers.names)) == (["a", "b"], 2)
