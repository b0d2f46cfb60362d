"""The options of [filter:slo]."""

from dataclasses import dataclass

from objstore.runtime.config.settings import Settings, boolean, decimal, number, setting


@dataclass(frozen=True)
class SloSettings(Settings):
    max_manifest_segments: int = setting(
        "1000", number(1), "Maximum number of segments in a manifest, excluding inline data."
    )
    max_manifest_size: int = setting(
        "8388608", number(1024), "Maximum size in bytes of a manifest that a client uploads."
    )
    yield_frequency: int = setting(
        "10", number(1), "Seconds between keep-alive spaces, for ?heartbeat=on and for deletions."
    )
    concurrency: int = setting(
        "10", number(1, 100), "Number of segments that are verified concurrently when a manifest is uploaded."
    )
    delete_concurrency: int = setting("4", number(1, 100), "Number of segments that are deleted concurrently.")
    rate_limit_under_size: int = setting(
        "16384", number(0), "Segments smaller than this many bytes are subject to the rate limit."
    )
    rate_limit_after_segment: int = setting(
        "10", number(0), "Number of small segments that are read before the rate limit applies."
    )
    rate_limit_segments_per_sec: float = setting(
        "50", decimal(0), "Maximum small segments per second after that. 0 means no limit."
    )
    allow_async_delete: bool = setting(
        "true", boolean, "Allow &async=on, which leaves the deletion of segments to the expirer."
    )


SEGMENT_BYTES_MIN = 1
STORED_BYTES_MAX = 64 << 20
"""The limit on a stored manifest. Names, types and dates make it larger than the client's, but never this large."""
DEPTH_MAX = 10
"""The maximum nesting depth of manifests."""
