"""The Batch of writes that cannot share a sync."""

from collections.abc import Sequence

from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Absent, Engine, StoredObject


class SeparateWrites:
    """A Batch in which each write is durable as soon as it returns."""

    follow_up = None

    def __init__(self, engine: Engine) -> None:
        self._open = engine.open
        self.store = engine.store
        self.post = engine.post
        self.delete = engine.delete
        self.commit_version = engine.commit_version
        self.live = engine.live
        self.latest_entry = engine.latest_entry
        self.promise = engine.promise
        self.promise_key = engine.promise_key
        self.withdraw = engine.withdraw
        self.unresolved_promises = engine.unresolved_promises

    def expect(self, addresses: Sequence[ObjectAddress]) -> None:
        """Does nothing, because each write looks its object up."""

    def stat(self, address: ObjectAddress) -> StoredObject | Absent:
        stored = self._open(address)
        if not isinstance(stored, Absent):
            stored.close()
        return stored
