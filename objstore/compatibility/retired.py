"""Definitions of earlier releases that the product no longer uses. moved_names.py leads their old names here."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from objstore.core.errors import DeviceUnavailable
from objstore.object.response_body import BodyChecker, Quarantine, verified_bytes
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.storage.engine import StoredObject

T = TypeVar("T")

Run = tuple[str | None, ...]
SLOW_S = 1.0
WARY_S = 10.0


def verified_into(
    view: memoryview, stored: StoredObject, checker: BodyChecker, threads: DeviceThreads, quarantine: Quarantine
) -> None:
    """Reads and verifies an object's body into a buffer of the same length."""
    view[:] = verified_bytes(stored, checker, threads, quarantine)


def is_quick(threads: DeviceThreads, device: str) -> bool:
    """Returns whether the drive is in service."""
    try:
        threads.check(device)
    except DeviceUnavailable:
        return False
    return True


def run_here(threads: DeviceThreads, device: str, function: Callable[..., T], *args: Any, **kwargs: Any) -> T:
    """Calls the function in the caller's thread, without the drive's circuit breaker."""
    return function(*args, **kwargs)
