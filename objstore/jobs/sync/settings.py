"""The settings of [container-sync]. Names and defaults are Swift's. Realms are set in container-sync-realms.conf."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import DaemonSettings
from objstore.http.client.external import ServiceTrust, proxy_address
from objstore.runtime.config.settings import SettingType, boolean, decimal, names, number, setting, text


def _proxies(value: str) -> tuple[tuple[str, int], ...]:
    return tuple(proxy_address(item.strip()) for item in value.split(",") if item.strip())


@dataclass(frozen=True)
class ContainerSyncDaemonSettings(DaemonSettings):
    """Copies the objects of containers with X-Container-Sync-To and -Key to containers in other clusters."""

    OF_NEW_CLUSTER = {"interval": "30"}

    concurrency: int = setting("2", number(1, 1024), "Containers that are synced concurrently.")
    sync_row_concurrency: int = setting("8", number(1, 256), "Objects of one container that are synced concurrently.")
    container_time: float = setting("60", decimal(0.1), "Maximum seconds that one pass spends on one container.")
    sync_proxy: tuple[tuple[str, int], ...] = setting(
        "",
        SettingType(_proxies, "forward proxies as http://host:port, separated by commas"),
        "Forward proxies for requests to other clusters. Several proxies are used in rotation.",
    )
    allowed_sync_hosts: tuple[str, ...] = setting(
        "",
        names,
        "Hosts that X-Container-Sync-To may name by URL. Any owner of a container can make this daemon send PUT and "
        "DELETE requests to any port of these hosts. The default is none, regardless of the container server's "
        "setting. Clusters in a realm do not need to be listed.",
    )
    conn_timeout: float = setting("5", decimal(0.001), "Seconds to connect to another cluster.")
    node_timeout: float = setting("60", decimal(0.001), "Seconds to wait for data from another cluster.")
    peer_ca_file: str = setting("", text, "PEM file of CA certificates for https:// clusters; empty: the system's.")
    peer_insecure: bool = setting(
        "no", boolean, "Accept any certificate of another cluster without checking it.", advanced=True
    )
    internal_client_conf_path: str = setting(
        "", text, "An internal-client.conf with the pipeline that reads objects; empty: slo, symlink and the proxy."
    )

    @property
    def trust(self) -> ServiceTrust:
        return ServiceTrust(self.peer_ca_file or None, self.peer_insecure)
