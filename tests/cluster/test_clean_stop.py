"""A server that is stopped directly after a write leaves nothing for the updater to recover."""

from contextlib import closing

import pytest

from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories
from objstore.storage.outbox.intent_markers import boot_id, unsafe_since
from tests.support.cluster import like_a_newcomers


@pytest.mark.long
def test_a_clean_stop_clears_the_intent_markers(tmp_path):
    with closing(like_a_newcomers(tmp_path / "cluster")) as cluster:
        cluster.start("--no-daemons")
        assert cluster.request("PUT", "/c")[0] == 201
        assert cluster.request("PUT", "/c/o", body=bytes(100_000))[0] == 201
        cluster.stop()
        drives = [DriveDirectories(str(cluster.device_path(node))) for node in cluster.nodes]
        assert [unsafe_since(Fs(), drive, boot_id()) for drive in drives] == [None] * len(drives)
