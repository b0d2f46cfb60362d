"""The settings of [object-updater]. Names are Swift's, as are the defaults unless noted."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import WORKERS_DOC, WORKERS_MAX, DaemonSettings, Rate
from objstore.runtime.config.settings import decimal, number, setting, text


@dataclass(frozen=True)
class ObjectUpdaterSettings(DaemonSettings):
    """Sends the container updates that an object server could not deliver (async_pending) to the container servers."""

    OF_NEW_CLUSTER = {"interval": "10"}

    interval: float = setting("300", decimal(0), "Seconds from the start of one pass to the start of the next.")
    concurrency: int = setting(
        "8", number(1, 1024), "Number of concurrent requests. The rows of a container are batched."
    )
    node_timeout: float = setting("10", decimal(0.001), "Seconds to wait for a container server.")
    conn_timeout: float = setting("0.5", decimal(0.001), "Seconds to connect to a container server.")
    objects_per_second: float = setting(
        "0", decimal(0), "Maximum rows sent per second. 0 means no limit (Swift: 50, with one request per row)."
    )
    max_objects_per_container_per_second: float = setting(
        "0", decimal(0), "Maximum rows per second for one container. Excess rows are deferred. 0 means no limit."
    )
    per_container_ratelimit_buckets: int = setting(
        "1000",
        number(1),
        "Number of per-container rate limiters. Containers that hash to the same one share its limit.",
        advanced=True,
    )
    max_deferred_updates: int = setting(
        "10000", number(0), "Number of deferred rows kept in memory, to be sent at the end of the pass.", advanced=True
    )
    async_tracker_max_entries: int = setting(
        "100", number(1), "Number of containers whose oldest pending row is tracked for recon.", advanced=True
    )
    async_tracker_dump_count: int = setting(
        "5", number(1), "Number of tracked containers that recon shows.", advanced=True
    )
    updater_workers: int = setting("1", number(0, WORKERS_MAX), f"{WORKERS_DOC} 0 is the same as 1.", advanced=True)
    expiring_objects_account_name: str = setting(
        "expiring_objects", text, "Account of the expiry queue, without the leading dot.", advanced=True
    )
    expiring_objects_container_divisor: int = setting(
        "86400",
        number(1),
        "Seconds covered by each container of the expiry queue. It must be the same on every node.",
        advanced=True,
    )
    slowdown: float = setting(
        "0", decimal(0), "Ignored; accepted for compatibility with Swift. See objects_per_second.", advanced=True
    )
    report_interval: float = setting(
        "300", decimal(0), "Ignored; accepted for compatibility with Swift.", advanced=True
    )
    resend_interval: float = setting(
        "86400",
        decimal(0),
        "Seconds within which each row is sent a second time, in case it was lost with a drive. 0 means never.",
    )

    @property
    def rate(self) -> Rate:
        return Rate(self.objects_per_second, "rows")

    @property
    def worker_count(self) -> int:
        return max(1, self.updater_workers)
