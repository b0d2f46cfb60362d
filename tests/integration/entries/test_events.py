"""The recovery of events in buckets with entries."""

from functools import partial

import pytest

from tests.integration.jobs.notify.test_delivery import kill_at_confirmation
from tests.support.events import EventWorld
from tests.support.s3_uploads import ACCOUNT


@pytest.mark.long
def test_the_changes_of_a_process_that_dies_are_recovered(nodes, monkeypatch):
    world = EventWorld(nodes)
    bucket = world.bucket(versioning="Enabled")

    def recovered(request):
        kill_at_confirmation(monkeypatch, request)
        (record,) = world.deliver(recovery_delay=0)
        return record["eventName"].partition(":")[2], *map(record["s3"]["object"].get, ("size", "versionId"))

    put = recovered(partial(world.put, bucket, "k", b"hello"))
    marked = recovered(partial(world.s3, "DELETE", bucket, "k"))
    restored = recovered(partial(world.s3.swift.put, f"{ACCOUNT}/{bucket}/k", query=f"version-id={put[2]}&restore"))
    last, _, first = world.versions(bucket)
    assert (put, marked[:2], restored) == (("Put", 5, first), ("DeleteMarkerCreated", None), ("Copy", 5, last))
    removed = recovered(partial(world.s3, "DELETE", bucket, "k", query={"versionId": marked[2]}))
    assert (removed, world.versions(bucket)) == (("Delete", None, marked[2]), [last, first])
