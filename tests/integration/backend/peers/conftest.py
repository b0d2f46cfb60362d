import pytest

from objstore.backend.peers.local import reading_thread


@pytest.fixture(autouse=True)
def local_reads_are_awaited(monkeypatch):
    """On a busy machine a thread may not run within the time for which a proxy waits for a local read."""
    monkeypatch.setattr(reading_thread, "WAIT_S", 60.0)
    monkeypatch.setattr(reading_thread, "PAUSE_S", 0.0)
