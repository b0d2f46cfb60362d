"""A move sends no bucket events of its own, and clients' changes still send theirs."""

import pytest

from tests.support.events import EventWorld, summary


@pytest.mark.long
@pytest.mark.parametrize("versioning", [None, "Enabled"])
def test_only_the_changes_of_clients_send_events(nodes, world, versioning):
    events = EventWorld(nodes)
    events.s3 = world.s3
    bucket = events.bucket(versioning=versioning)
    for key in ("kept", "kept", "deleted"):
        events.put(bucket, key)
    assert world.s3("DELETE", bucket, "deleted").status == 204
    assert len(events.deliver()) == 4
    for policy in ("silver", "gold"):
        world.start(bucket, policy)
        world.advance(bucket)
        events.put(bucket, policy)
        assert world.finish(bucket)["converted"] > 0
        assert summary(events.deliver(recovery_delay=0)) == [("ObjectCreated:Put", policy)]
        assert not events.queued()
