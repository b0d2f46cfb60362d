"""Keeps finalizers that close files out of a process's event loop, because closing can wait for a hung drive.

A finalizer runs in whichever thread drops the last reference. That can be the event loop, for example when it handles
an exception whose traceback refers to an open file.
"""

import _thread
from collections.abc import Callable
from contextlib import suppress

_event_loops: set[int] = set()


def note_event_loop() -> None:
    """Declares that the calling thread runs an event loop for the rest of its life."""
    _event_loops.add(_thread.get_ident())


def finalize(close: Callable[[], object]) -> None:
    """Calls a function now, or in a new thread if this one runs an event loop.

    The thread is started without the threading module, whose locks the interrupted code may hold.
    """
    if _thread.get_ident() in _event_loops:
        with suppress(RuntimeError):  # No thread can be started.
            _thread.start_new_thread(close, ())
            return
    close()
