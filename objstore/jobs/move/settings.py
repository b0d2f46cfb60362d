"""The settings of [container-mover], which moves buckets to other storage policies."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import DaemonSettings
from objstore.core.wire.consistency.lease import LEASE_S
from objstore.runtime.config.settings import decimal, number, setting


@dataclass(frozen=True)
class ContainerMoverSettings(DaemonSettings):
    """Converts the objects of the buckets that `objstore bucket move` has sent to another storage policy."""

    interval: float = setting("5", decimal(0), "Seconds between two checks for buckets that are being moved.")
    concurrency: int = setting("4", number(1, 1024), "Number of containers that are moved at the same time.")
    object_concurrency: int = setting("8", number(1, 1024), "Number of concurrent conversions in one container.")
    bytes_per_second: float = setting("0", decimal(0), "Limit for the bytes that this node converts. 0 means none.")
    grace_seconds: float = setting(
        "7",
        decimal(LEASE_S),
        "Seconds that each phase of a move lasts at least, so that the requests of the phase before can end.",
        advanced=True,
    )
