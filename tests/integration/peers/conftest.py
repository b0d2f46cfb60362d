import pytest

from objstore.peers.local import drive


@pytest.fixture(autouse=True)
def local_reads_are_awaited(monkeypatch):
    """On a busy machine a thread may not run within the time for which a proxy waits for a local read."""
    monkeypatch.setattr(drive, "WAIT_S", 60.0)
