"""The settings of [object-replicator]. Names are Swift's, as are the defaults unless noted."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import WORKERS_DOC, WORKERS_MAX, DaemonSettings
from objstore.replication.rsync_module import checked_module
from objstore.runtime.config.settings import SettingType, boolean, choice, decimal, number, setting

_handoff_delete = SettingType(
    lambda text: 0 if text.lower() == "auto" else _positive(text), "auto (every primary), or a whole number"
)
_module = SettingType(checked_module, "HOST::MODULE or rsync://HOST:PORT/MODULE, with fields such as {replication_ip}")


def _positive(text: str) -> int:
    value = int(text)
    if value < 0:
        raise ValueError(f"{text} is less than 0")
    return value


@dataclass(frozen=True)
class ObjectReplicatorSettings(DaemonSettings):
    """Replicates objects to the drives that the rings name, and removes them from drives where they do not belong."""

    OF_NEW_CLUSTER = {
        "interval": "30",
        "rsync_module": "{rsync}/{kind}_{{replication_port}}",
    }

    interval: float = setting("30", decimal(0), "Seconds from the start of one pass to the start of the next.")
    concurrency: int = setting("1", number(1, 1024), "Number of concurrent partitions, spread over the drives.")
    sync_method: str = setting(
        "rsync",
        choice("rsync", "ssync"),
        "Transport for objects. With rsync, small transfers still use ssync, as do all if rsync is not installed.",
    )
    rsync_module: str = setting(
        "{replication_ip}::object",
        _module,
        "The rsync module that holds a peer's drives. Fields such as {replication_port} and {device} are filled in.",
    )
    rsync_bwlimit: int = setting(
        "0", number(0), "Maximum KiB per second of one rsync or ssync transfer. 0 means no limit."
    )
    rsync_timeout: float = setting("900", decimal(1), "Seconds that pushing one partition may take.")
    rsync_io_timeout: int = setting("30", number(1), "Seconds of inactivity after which rsync times out.")
    rsync_compress: bool = setting("no", boolean, "Compress rsync transfers to other regions.")
    handoffs_first: bool = setting("no", boolean, "Replicate handoff partitions before all others.")
    handoff_delete: int = setting(
        "auto",
        _handoff_delete,
        "Number of primaries that must have an object before a handoff removes it. Leave it at auto, which means all.",
    )
    conn_timeout: float = setting("0.5", decimal(0.001), "Seconds to connect to an object server.")
    node_timeout: float = setting("10", decimal(0.001), "Seconds of inactivity after which an ssync session times out.")
    http_timeout: float = setting("60", decimal(0.001), "Seconds to wait for the hashes of a partition.")
    reclaim_age: float = setting(
        "604800",
        decimal(0),
        "Seconds for which a tombstone is kept. It is kept longer while any drive is not being replicated.",
    )
    threads_per_disk: int = setting("2", number(1, 64), "Number of native threads per drive.", advanced=True)
    replicator_workers: int = setting("0", number(0, WORKERS_MAX), f"{WORKERS_DOC} 0 is the same as 1.", advanced=True)
    lockup_timeout: float = setting(
        "1800",
        decimal(0),
        "Ignored; accepted for compatibility with Swift. Every wait has its own timeout.",
        advanced=True,
    )
    stats_interval: float = setting("300", decimal(0), "Ignored; accepted for compatibility with Swift.", advanced=True)
    ring_check_interval: float = setting(
        "15", decimal(0), "Ignored; accepted for compatibility with Swift. The interval is always 15.", advanced=True
    )
    log_rsync_transfers: bool = setting(
        "yes", boolean, "Ignored; accepted for compatibility with Swift.", advanced=True
    )
    rsync_error_log_line_length: int = setting(
        "0", number(0), "Ignored; accepted for compatibility with Swift.", advanced=True
    )
    run_pause: float = setting(
        "30", decimal(0), "Ignored; accepted for compatibility with Swift. See interval.", advanced=True
    )

    @property
    def worker_count(self) -> int:
        return max(1, self.replicator_workers)
