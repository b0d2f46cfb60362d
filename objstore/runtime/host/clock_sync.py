"""The synchronization status of this host's clock.

The kernel receives the status from chrony, ntpd or systemd-timesyncd. No network request is made.
"""

import ctypes

_TIME_ERROR = 5


class _Timex(ctypes.Structure):
    """The beginning of struct timex, and room for its rest. With a zeroed structure, adjtimex(2) changes nothing."""

    _fields_ = (
        ("modes", ctypes.c_int),
        ("errors", ctypes.c_long * 4),
        ("status", ctypes.c_int),
        ("constants", ctypes.c_long * 3),
        ("time_s", ctypes.c_long),
        ("rest", ctypes.c_char * 512),
    )


def is_synchronized() -> bool | None:
    """Returns whether the clock is synchronized, or None if the kernel does not report it."""
    state = _query(_Timex())
    return None if state < 0 else state != _TIME_ERROR


def synchronized_time_s() -> int | None:
    """Returns the kernel's Unix time if it is synchronized. Setting the clock by hand ends that state."""
    state = _query(timex := _Timex())
    return None if state < 0 or state == _TIME_ERROR else timex.time_s


def _query(timex: _Timex) -> int:
    try:
        return int(ctypes.CDLL(None).adjtimex(ctypes.byref(timex)))
    except AttributeError, OSError:
        return -1
