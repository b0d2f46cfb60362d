"""The synchronization status of this host's clock.

The kernel receives the status from chrony, ntpd or systemd-timesyncd. No network request is made.
"""

from __future__ import annotations

import ctypes

_TIMEX_BYTES = 512
"""Larger than struct timex on every platform. With a zeroed structure, adjtimex(2) changes nothing."""
_TIME_ERROR = 5


def is_synchronized() -> bool | None:
    """Returns whether the clock is synchronized, or None if the kernel does not report it."""
    try:
        state = ctypes.CDLL(None).adjtimex(ctypes.create_string_buffer(_TIMEX_BYTES))
    except AttributeError, OSError:
        return None
    return None if state < 0 else state != _TIME_ERROR
