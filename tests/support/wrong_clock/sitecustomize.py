"""Replaces time.sleep() under libfaketime, which makes its absolute deadline invalid (EINVAL)."""

import select
import time


def _sleep(seconds):
    select.select([], [], [], seconds)


time.sleep = _sleep
