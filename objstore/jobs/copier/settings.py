"""The settings of [container-copier], which replicates buckets to other stores."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import DaemonSettings
from objstore.runtime.config.settings import decimal, number, setting, text


@dataclass(frozen=True)
class ContainerCopierSettings(DaemonSettings):
    """Replicates buckets to the targets of `objstore replicate`. The nodes share the work automatically."""

    interval: float = setting("10", decimal(0.1), "Seconds between two reports, and checks for a first bucket.")
    concurrency: int = setting("4", number(1, 64), "Number of concurrent batches for one destination.")
    poll_interval: float = setting("30", decimal(0.01), "Most seconds between two checks of an idle bucket.")
    compare_interval: float = setting(
        "86400", decimal(0), "Seconds between two comparisons that copy what a destination lacks. 0 means never."
    )
    takeover_time: float = setting(
        "30", decimal(1), "Seconds of silence after which other nodes take over a node's work.", advanced=True
    )
    internal_client_conf_path: str = setting(
        "",
        text,
        "An internal-client.conf with the pipeline to use; empty: the proxy and the filters it needs, with the "
        "encryption of the proxy-server.conf in swift_dir.",
    )
