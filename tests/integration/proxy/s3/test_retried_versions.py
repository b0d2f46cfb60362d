"""A version that is retried under another id is never listed under its first one."""

import pytest

from objstore.backend.peers.exchange import BackendRequest, wait_for_completed
from objstore.core.entries import entry_name
from objstore.core.timestamp import Timestamp
from objstore.object.passes.update import daemon as object_updater
from objstore.object.passes.update.settings import ObjectUpdaterSettings
from objstore.proxy.server.handlers import object_write
from objstore.proxy.server.handlers.entry_additions import EntryAddition
from objstore.proxy.server.write.batched_write import BatchedWrite
from objstore.runtime import green
from tests.integration.object.passes.test_resend import World
from tests.support.object_lock import versioning
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import StorageNodes


def listed_ids(s3):
    return s3("GET", "c", query={"versions": ""}).texts("VersionId")


@pytest.mark.parametrize("transport", ["records", "HTTP"])
def test_an_attempt_that_only_one_drive_accepts_is_not_listed(tmp_path, monkeypatch, transport):
    with StorageNodes(tmp_path) as nodes:
        world, decide, seen = World(nodes), EntryAddition._conclude, []
        s3, services = S3Site(world.proxy), world.services
        assert s3("PUT", "c", query={"versioning": ""}, body=versioning("Enabled")).status == 200
        began = services.clock.now()
        ahead = Timestamp.from_seconds(began.seconds + 2)
        place = services.object_place(0, "AUTH_a", "c", entry_name("k", ahead))
        rival = [("Host", "x"), ("X-Timestamp", ahead.internal), ("Content-Type", "a/b"), ("Content-Length", "0")]
        for node in place.primaries[1:]:
            exchange = services.caller.start(node, BackendRequest("PUT", place.path, rival))
            assert wait_for_completed([exchange], green.monotonic() + 60) and exchange.head.status == 201
            exchange.discard()

        def list_first(*arguments):
            if not seen:
                world.run(object_updater, "object-updater", ObjectUpdaterSettings, 0)
                seen.append(listed_ids(s3))
            return decide(*arguments)

        monkeypatch.setattr(EntryAddition, "_conclude", list_first)
        monkeypatch.setattr(world.clock, "now", lambda: began)
        monkeypatch.setattr(object_write, "timestamp_of", lambda *_: began)
        if transport == "HTTP":
            monkeypatch.setattr(BatchedWrite, "row_channels", lambda _: {})
        stored = s3("PUT", "c", "k", body=b"new").headers["x-amz-version-id"]
        assert (seen, listed_ids(s3)) == ([[]], [stored])
