"""runtime/disk/finalizers.py: files are never closed in an event loop."""

import queue
import threading

from objstore.runtime.disk import finalizers


def test_only_an_event_loop_leaves_the_closing_to_another_thread(monkeypatch):
    monkeypatch.setattr(finalizers, "_event_loops", set())
    closers = queue.SimpleQueue()

    def close():
        closers.put(threading.get_ident())

    finalizers.finalize(close)
    assert closers.get_nowait() == threading.get_ident()
    finalizers.note_event_loop()
    finalizers.finalize(close)
    assert closers.get(timeout=30) != threading.get_ident()
