"""The settings of [object-reconstructor]. Names are Swift's, as are the defaults, except for kb_per_second."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import DaemonSettings
from objstore.runtime.config.settings import decimal, number, setting, unused

_BY_RISK = "the objects with the fewest fragments are always repaired first"
_NO_QUARANTINE = "an object with too few fragments is reported as lost, and its fragments are kept"


@dataclass(frozen=True)
class ObjectReconstructorSettings(DaemonSettings):
    """Rebuilds the missing fragments of erasure-coded objects, and moves fragments to the drives in the rings."""

    OF_NEW_CLUSTER = {"interval": "30"}

    interval: float = setting("30", decimal(0), "Seconds from the start of one pass to the start of the next.")
    concurrency: int = setting("1", number(1, 1024), "Number of concurrent partitions, spread over the drives.")
    kb_per_second: int = setting(
        "102400",
        number(0),
        "Maximum KiB per second of the fragments that this node sends. A rebuild reads data_fragments times as much. "
        "0 means no limit.",
    )
    commit_window: float = setting(
        "60",
        decimal(0),
        "Seconds for which a write that is prepared but not committed is left to its proxy. The reconstructor then "
        "commits or discards it.",
    )
    conn_timeout: float = setting("0.5", decimal(0.001), "Seconds to connect to an object server.")
    node_timeout: float = setting("10", decimal(0.001), "Seconds of inactivity after which a read of a fragment fails.")
    http_timeout: float = setting(
        "60", decimal(0.001), "Seconds to wait for the hashes of a partition, or for a server that receives fragments."
    )
    reclaim_age: float = setting(
        "604800",
        decimal(0),
        "Seconds for which a tombstone is kept. It is kept longer while any drive is not being replicated.",
    )
    threads_per_disk: int = setting("2", number(1, 64), "Number of native threads per drive.", advanced=True)
    reconstructor_workers: str = unused("one process serves all drives; see concurrency")
    lockup_timeout: str = unused("every wait has its own timeout")
    stats_interval: str = unused("progress is in the recon cache")
    ring_check_interval: str = unused("the interval is always 15")
    run_pause: str = unused("see interval")
    handoffs_first: str = unused(_BY_RISK)
    handoffs_only: str = unused(_BY_RISK)
    max_objects_per_revert: str = unused("a handoff is moved in batches")
    rebuild_handoff_node_count: str = unused("fragments are rebuilt only on primaries; replace or remove a dead drive")
    request_node_count: str = unused("fragments are rebuilt from those on the primaries")
    quarantine_threshold: str = unused(_NO_QUARANTINE)
    quarantine_age: str = unused(_NO_QUARANTINE)
