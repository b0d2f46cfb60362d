"""The settings of [container-lifecycle], which applies the lifecycle rules of buckets."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import DaemonSettings
from objstore.runtime.config.settings import decimal, number, setting, text


@dataclass(frozen=True)
class ContainerLifecycleSettings(DaemonSettings):
    """Applies the S3 lifecycle rules of buckets. Each bucket is scanned once a day, and when its rules change."""

    OF_NEW_CLUSTER = {"removal_concurrency": "128"}

    interval: float = setting("300", decimal(0), "Seconds between two checks for buckets that need a scan.")
    removal_concurrency: int = setting(
        "8",
        number(1, 1024),
        "Number of concurrent removals in one bucket, which share their syncs. At most 16 of them are transitions.",
    )
    reclaim_age: float = setting(
        "604800", decimal(0), "Seconds for which the cluster keeps tombstones. Use one value on all nodes."
    )
    day_seconds: float = setting(
        "86400",
        decimal(0.001),
        "Length of a day in lifecycle rules, in seconds. For tests only: a smaller value removes objects early.",
        advanced=True,
    )
    internal_client_conf_path: str = setting(
        "",
        text,
        "An internal-client.conf with the pipeline to use; empty: the proxy and the filters it needs, with the "
        "encryption of the proxy-server.conf in swift_dir.",
    )
