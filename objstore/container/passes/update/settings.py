"""The settings of [container-updater]. Names are Swift's, and so are the defaults unless a description differs."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import DaemonSettings, Rate
from objstore.runtime.config.settings import decimal, number, setting


@dataclass(frozen=True)
class ContainerUpdaterSettings(DaemonSettings):
    """Reports to accounts the container counts that the container server could not report itself."""

    OF_NEW_CLUSTER = {"interval": "30"}

    concurrency: int = setting("4", number(1, 1024), "Containers that are reported concurrently.")
    node_timeout: float = setting("3", decimal(0.001), "Seconds to wait for an account server.")
    conn_timeout: float = setting("0.5", decimal(0.001), "Seconds to connect to an account server.")
    containers_per_second: float = setting(
        "0", decimal(0), "Maximum containers reported per second; 0: no limit (Swift: 50, including unchanged ones)."
    )
    account_suppression_time: float = setting(
        "60", decimal(0), "Seconds for which an account is skipped after it failed to acknowledge a report."
    )
    tell_again_after: float = setting(
        "60",
        decimal(0),
        "Seconds after a change until an acknowledged report is repeated. It is repeated again at four times that age, "
        "and so on; 0: never.",
    )
    slowdown: float = setting(
        "0", decimal(0), "Accepted for compatibility with Swift, and ignored. Use containers_per_second.", advanced=True
    )

    @property
    def rate(self) -> Rate:
        return Rate(self.containers_per_second, "asked")
