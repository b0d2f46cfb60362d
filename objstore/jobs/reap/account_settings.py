"""The settings of [account-reaper]. Names are Swift's, and so are the defaults unless a description differs."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import DaemonSettings
from objstore.runtime.config.settings import decimal, number, setting


@dataclass(frozen=True)
class AccountReaperSettings(DaemonSettings):
    """Empties deleted accounts: first their objects, then their containers."""

    OF_NEW_CLUSTER = {"interval": "60"}

    interval: float = setting("3600", decimal(0), "Seconds from the start of one pass to the start of the next.")
    concurrency: int = setting(
        "4", number(1, 1024), "Containers that are emptied concurrently (Swift: 25 per account)."
    )
    delay_reaping: float = setting("0", decimal(0), "Seconds after the deletion of an account before it is emptied.")
    reap_warn_after: float = setting(
        "2592000", decimal(0), "Seconds after which a warning is logged for an account that is still not empty."
    )
    node_timeout: float = setting("10", decimal(0.001), "Seconds to wait for another server.")
    conn_timeout: float = setting("0.5", decimal(0.001), "Seconds to connect to another server.")
