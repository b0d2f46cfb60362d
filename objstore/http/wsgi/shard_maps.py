"""The service through which the container-sharder reaches the registers of its maps (server/shards/registers.py)."""

from typing import Protocol

SHARD_MAPS = "objstore.shard_maps"
"""The environ key of the ShardMapService. Only InternalClient.services() has it."""


class ShardMapService(Protocol):
    """One register for each root, which is account/container. Every method raises DomainError."""

    def read(self, root: str) -> tuple[bytes, str]:
        """Returns the value and its ETag. Both are empty if there is no register."""
        ...

    def replace(self, root: str, data: bytes, etag: str) -> str | None:
        """Stores a value if the register still has this ETag. Returns the new ETag if it certainly did."""
        ...

    def remove(self, root: str, etag: str) -> bool:
        """Deletes the register if it still has this ETag, and returns whether it certainly did."""
        ...
