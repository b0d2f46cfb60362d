"""The settings of [container-sharder], which splits and merges the listings of large buckets."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import DaemonSettings
from objstore.runtime.config.settings import decimal, number, setting


@dataclass(frozen=True)
class ContainerSharderSettings(DaemonSettings):
    """Splits the listings of large buckets into shards, and merges shards that have become small."""

    # The keys of Swift's sharder are accepted, and have no effect.
    WILDCARDS = tuple(
        """
        auto_shard broker_timeout cleave_ container_sharding_timeout databases_per_second existing_shard_ expansion_
        handoff_delete handoffs_only internal_client_conf_path max_diffs max_expanding max_shrinking minimum_shard_size
        per_diff recon_candidates_limit recon_sharded_timeout request_tries rows_per_shard rsync_compress rsync_module
        run_pause shard_container_ shard_replication_ shard_scanner_ shard_shrink_ shrink_threshold stats_interval
        """.split()
    )

    interval: float = setting("30", decimal(0), "Seconds between two checks for shards that are too large or small.")
    concurrency: int = setting("2", number(1, 64), "Number of buckets that are changed at the same time.")
    shard_size: int = setting(
        "500000", number(0), "Number of names above which a listing is split. With 0, no split or merge begins."
    )
    takeover_time: float = setting(
        "120", decimal(0), "Seconds without progress after which another node continues a change.", advanced=True
    )
    reclaim_age: float = setting(
        "604800", decimal(0), "Seconds for which a deleted bucket keeps its shards.", advanced=True
    )
