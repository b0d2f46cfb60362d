"""The settings of [account-replicator] and [container-replicator]. Names are Swift's, as are the defaults unless
noted."""

from dataclasses import dataclass

from objstore.backend.daemon.settings import DaemonSettings, Rate
from objstore.replication.rsync_module import checked_module
from objstore.runtime.config.settings import SettingType, boolean, decimal, number, setting


def _handoff_delete(value: str) -> int:
    if value.lower() == "auto":
        return 0
    count = int(value)
    if count < 0:
        raise ValueError("")
    return count


module = SettingType(
    lambda value: checked_module(value) if value else "", "HOST::MODULE of an rsync daemon, or nothing"
)
handoff_delete = SettingType(_handoff_delete, "auto, or a whole number")


@dataclass(frozen=True)
class DatabaseReplicatorSettings(DaemonSettings):
    """The settings that account and container replicators share."""

    OF_NEW_CLUSTER = {
        "interval": "30",
        "rsync_module": "{rsync}/{kind}_{{replication_port}}",
    }

    interval: float = setting("30", decimal(0), "Seconds from the start of one pass to the start of the next.")
    concurrency: int = setting("8", number(1, 1024), "Number of databases that are replicated concurrently.")
    databases_per_second: float = setting("50", decimal(0), "Maximum databases checked per second. 0 means no limit.")
    per_diff: int = setting(
        "1000", number(1, 100_000), "Rows per request. A fast server receives up to eight times as many."
    )
    max_diffs: int = setting(
        "100", number(1), "One replica receives at most max_diffs times per_diff rows in one pass."
    )
    node_timeout: float = setting("10", decimal(0.001), "Seconds to wait for another node's server.")
    conn_timeout: float = setting("0.5", decimal(0.001), "Seconds to connect to another node's server.")
    reclaim_age: float = setting(
        "604800",
        decimal(0),
        "Seconds for which deletions are remembered. They are kept longer while any drive is not being replicated.",
    )
    handoffs_only: bool = setting(
        "no", boolean, "Replicate only databases on handoffs, to free a full drive. Set it back to no afterwards."
    )
    handoff_delete: int = setting(
        "auto",
        handoff_delete,
        "Number of primaries that must have a database before a handoff removes it. auto means all.",
    )
    rsync_compress: bool = setting("no", boolean, "Compress what rsync sends to other regions.", advanced=True)
    rsync_io_timeout: int = setting(
        "60", number(1), "Seconds of inactivity after which rsync times out.", advanced=True
    )

    @property
    def rate(self) -> Rate:
        return Rate(self.databases_per_second)


_MODULE_DOC = (
    "The rsync module that receives whole databases. It may use the fields ip, port, replication_ip, replication_port, "
    "region, zone, device and meta. If it is empty or rsync is not installed, databases are uploaded over HTTP."
)


@dataclass(frozen=True)
class AccountReplicatorSettings(DatabaseReplicatorSettings):
    """Keeps the replicas of account databases in sync, and moves databases from handoffs to their primaries."""

    rsync_module: str = setting("{replication_ip}::account", module, _MODULE_DOC)


@dataclass(frozen=True)
class ContainerReplicatorSettings(DatabaseReplicatorSettings):
    """Keeps the replicas of container databases in sync, and moves databases from handoffs to their primaries."""

    rsync_module: str = setting("{replication_ip}::container", module, _MODULE_DOC)
