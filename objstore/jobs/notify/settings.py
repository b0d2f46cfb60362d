"""The settings of [container-notifier], which delivers the events of buckets."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import DaemonSettings
from objstore.runtime.config.settings import decimal, setting, text


@dataclass(frozen=True)
class ContainerNotifierSettings(DaemonSettings):
    """Delivers bucket notifications to the targets of `objstore events`. The nodes share the targets automatically."""

    interval: float = setting("10", decimal(0.1), "Seconds between two checks for new or changed targets.")
    poll_interval: float = setting("1", decimal(0.01), "Seconds between two checks of a target's empty queue.")
    target_timeout: float = setting("10", decimal(0.1), "Seconds after which a delivery counts as failed.")
    recovery_delay: float = setting(
        "60",
        decimal(0),
        "Seconds after which the object of an interrupted write is read, to decide whether the write has an event.",
        advanced=True,
    )
    internal_client_conf_path: str = setting(
        "",
        text,
        "An internal-client.conf with the pipeline to use; empty: the proxy and the filters it needs, with the "
        "encryption of the proxy-server.conf in swift_dir.",
    )
