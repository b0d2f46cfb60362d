"""The object server's side of the outbox. It is the same for every engine, and its calls may block on a drive."""

from functools import cached_property
from typing import Protocol

from objstore.core.timestamp import Timestamp
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories
from objstore.storage.outbox.intent_markers import boot_id, create_marker
from objstore.storage.outbox.pending import DeferredUpdate, save_update


class IntentMarker(Protocol):
    """A record on a drive of the time since which a process has had unfinished changes there.

    See storage/outbox/intent_markers.py.
    """

    def set(self, since_ns: int, is_idle: bool) -> None: ...

    def is_in_place(self) -> bool: ...

    def abandon(self) -> None: ...


class Outbox:
    """The outboxes on the drives of one node. Both methods raise DeviceUnavailable or InsufficientStorage."""

    def __init__(self, devices: Devices, fs: Fs) -> None:
        self._devices = devices
        self._fs = fs

    def defer(
        self, device: str, policy_index: int, hash_hex: str, timestamp: Timestamp, update: DeferredUpdate
    ) -> None:
        """Durably stores a container update as an async pending, for the object updater."""
        with disk_errors(device):
            save_update(self._fs, self._directories(device), policy_index, hash_hex, timestamp, update)

    def mark(self, device: str, since_ns: int) -> IntentMarker:
        """Durably creates this process's intent marker on a drive, with changes open since since_ns."""
        with disk_errors(device):
            return create_marker(self._fs, self._directories(device), since_ns, self._boot)

    def _directories(self, device: str) -> DriveDirectories:
        return DriveDirectories(self._devices.path(device))

    @cached_property
    def _boot(self) -> str:
        return boot_id()
