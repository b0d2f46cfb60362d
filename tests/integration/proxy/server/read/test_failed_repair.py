"""A quorum read succeeds when one replica still serves reads but cannot take part in a read repair.

A frozen, full or read-only drive behaves like this. The other two replicas form a quorum without it.
"""

import json

import pytest

from tests.support.storage_nodes import Away

CONTAINER = "/v1/AUTH_a/c"
WRITES = {"REPLICATE", "SSYNC", "PUT", "UPDATE"}
READS_PER_CASE = 12
"""The proxy shuffles the replicas, so the faulty one is queried first, second and not at all."""


def refuse(nodes, faulty, methods):
    nodes.refuses = lambda kind, node, environ: node == faulty and environ["REQUEST_METHOD"] in methods


@pytest.mark.sampled
@pytest.mark.parametrize("methods", [WRITES, {*WRITES, "SPREAD"}], ids=["receives nothing", "pushes nothing either"])
def test_a_listing_avoids_a_replica_that_cannot_be_repaired(strong_nodes, machines, methods):
    proxy = machines[0]
    faulty = proxy.app._services.container_place("AUTH_a", "c").primaries[0].id
    with Away(strong_nodes, faulty, "containers"):
        assert proxy.put(f"{CONTAINER}/o", body=b"a").status == 201
    refuse(strong_nodes, faulty, methods)
    for _ in range(READS_PER_CASE):
        response = strong_nodes.proxy().get(CONTAINER, query="format=json")
        assert response.status == 200
        assert [row["name"] for row in json.loads(response.body)] == ["o"]


def test_an_object_is_read_although_its_stale_replica_cannot_be_repaired(strong_nodes, machines):
    proxy = machines[0]
    faulty = proxy.app._services.object_place(0, "AUTH_a", "c", "o").primaries[0].id
    assert proxy.put(f"{CONTAINER}/o", body=b"old").status == 201
    with Away(strong_nodes, faulty):
        assert proxy.put(f"{CONTAINER}/o", body=b"new").status == 201
    refuse(strong_nodes, faulty, WRITES)
    for _ in range(READS_PER_CASE):
        response = strong_nodes.proxy().get(f"{CONTAINER}/o")
        assert (response.status, response.body) == (200, b"new")
