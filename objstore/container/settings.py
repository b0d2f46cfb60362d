"""Settings of the container server. Names and defaults are Swift's."""

from dataclasses import dataclass

from objstore.backend.dbserver.settings import DatabaseServerSettings
from objstore.runtime.config.settings import boolean, decimal, names, setting


@dataclass(frozen=True)
class ContainerServerSettings(DatabaseServerSettings):
    """How the container server stores and serves containers."""

    conn_timeout: float = setting("0.5", decimal(0.001), "Seconds to connect to an account server.")
    node_timeout: float = setting("3", decimal(0.001), "Seconds to wait for an account server.", advanced=True)
    allow_versions: bool = setting("false", boolean, "Store the X-Versions-Location header of clients.", advanced=True)
    allowed_sync_hosts: tuple[str, ...] = setting(
        "127.0.0.1", names, "Hosts that X-Container-Sync-To may name.", advanced=True
    )
    report_interval: float = setting(
        "2",
        decimal(0),
        "Seconds until changed counts are reported to the account, or up to 15 times as long while many containers "
        "keep changing. With 0, only the updater reports them.",
    )
