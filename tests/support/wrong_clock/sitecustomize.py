"""Replaces time.sleep() under libfaketime, which makes its absolute deadline invalid (EINVAL)."""

import time
from select import select  # Bound now, because eventlet later replaces it with a version that needs a hub.


def _sleep(seconds):
    select([], [], [], seconds)


time.sleep = _sleep
