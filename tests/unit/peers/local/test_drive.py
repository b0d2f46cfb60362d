"""peers/local/drive.py: a proxy does not wait for a hung drive of its node."""

import threading

from objstore.consistency.sync_state import SyncStateStore
from objstore.peers.local import drive as local_drive
from objstore.peers.local.drive import LocalDrive
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from tests.support.cluster import until


def test_a_hung_drive_is_left_to_its_server_until_it_responds(tmp_path, monkeypatch):
    monkeypatch.setattr(local_drive, "WAIT_S", 0.05)
    monkeypatch.setattr(local_drive, "RETRY_S", 0.0)
    (tmp_path / "a").mkdir()
    votes = SyncStateStore(tmp_path, tmp_path, "objects", SystemClock())
    drive, healed, calls = LocalDrive(Devices(tmp_path, False), "a", votes, lambda stamp: True), threading.Event(), []
    try:
        assert drive.read("5", lambda: healed.wait(60)) is None
        assert drive.read("5", lambda: calls.append("queued behind the hung call")) is None
    finally:
        healed.set()
    assert until(lambda: drive.read("5", lambda: "read"), "the drive is read again") == "read"
    assert not calls
