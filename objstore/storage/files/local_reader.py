"""The CachedReader of the file engine. Every write to an object adds or removes a name in its hash directory."""

from __future__ import annotations

from objstore.runtime.disk.cached_fs import CachedFs
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Absent, StoredObject
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.files.reader import open_object
from objstore.storage.resolve import LiveSet, resolve


class CachedFileReader:
    def __init__(self) -> None:
        self._fs = CachedFs()

    def directory(self, drive_path: str, address: ObjectAddress) -> str:
        return DeviceLayout(drive_path).object(address)

    def live(self, directory: str) -> LiveSet:
        return resolve(self._fs.names(directory))

    def open(self, directory: str, address: ObjectAddress) -> StoredObject | Absent:
        return open_object(self._fs, directory, address)
