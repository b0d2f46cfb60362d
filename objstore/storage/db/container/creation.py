"""The pending record of a container's creation, which stands for its database until that is built (db/unbuilt.py).

    (account, container, timestamp, policy index, metadata)

It is the first of the container's records in the row journal. A database that has a file ignores it.
"""

from typing import Any, NamedTuple

from objstore.core.timestamp import Timestamp
from objstore.storage.db import metadata as meta
from objstore.storage.db.pending import records


class ContainerCreation(NamedTuple):
    """timestamp: The time of the PUT. It is also the creation time, so that all replicas are equal."""

    account: str
    container: str
    timestamp: Timestamp
    policy_index: int
    items: meta.Metadata

    @classmethod
    def parse(cls, items: tuple[Any, ...]) -> ContainerCreation:
        """Raises ValueError or TypeError."""
        account, container, timestamp, metadata = map(records.checked_text, (*items[:3], items[4]))
        return cls(
            account, container, Timestamp.parse(timestamp), records.checked_number(items[3]), meta.parse(metadata)
        )

    @property
    def record(self) -> bytes:
        metadata = meta.text_of(self.items)
        return records.record_of((self.account, self.container, self.timestamp.internal, self.policy_index, metadata))
