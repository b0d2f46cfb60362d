"""The settings of [container-reconciler]. Names and defaults are Swift's."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import DaemonSettings
from objstore.runtime.config.settings import decimal, number, setting, text


@dataclass(frozen=True)
class ContainerReconcilerSettings(DaemonSettings):
    """Moves objects that were written with the wrong storage policy to their container's policy. The nodes of a cluster
    divide the work automatically."""

    interval: float = setting("30", decimal(0), "Seconds from the start of one pass to the start of the next.")
    reclaim_age: float = setting(
        "604800", decimal(0), "Seconds until an entry whose object is not found is dropped. Use one value on all nodes."
    )
    processes: int = setting(
        "0", number(0), "Number of daemons that divide the work, each with its own `process`; 0: all nodes divide it."
    )
    process: int = setting("0", number(0), "Index of this daemon among `processes`, starting at 0.")
    internal_client_conf_path: str = setting(
        "", text, "An internal-client.conf with the pipeline to use; empty: the proxy alone."
    )
