"""The settings of [object-expirer]. Names are Swift's, as are the defaults unless noted."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import ClassVar
from urllib.parse import unquote

from objstore.backend.daemon.settings import DaemonSettings
from objstore.runtime.config.settings import boolean, decimal, number, setting, text

DELAY_PREFIX = "delay_reaping_"


@dataclass(frozen=True)
class ObjectExpirerSettings(DaemonSettings):
    """Deletes objects whose X-Delete-At has passed. The nodes of a cluster share the work automatically.

    delay_reaping_ACCOUNT = SECONDS and delay_reaping_ACCOUNT/CONTAINER = SECONDS keep expired objects for longer. Only
    an operator can read them during that time. Names are percent-encoded, as in URLs.
    """

    OF_NEW_CLUSTER = {"interval": "30"}

    WILDCARDS: ClassVar[tuple[str, ...]] = (DELAY_PREFIX,)

    interval: float = setting(
        "60", decimal(0), "Seconds from the start of one pass to the start of the next (Swift: 300)."
    )
    concurrency: int = setting(
        "16",
        number(1, 1024),
        "Number of queue containers processed concurrently, so that deletions share requests and commits (Swift: 1).",
    )
    tasks_per_second: float = setting(
        "500", decimal(0), "Maximum objects that one node deletes per second. 0 means no limit (Swift: 50)."
    )
    reclaim_age: float = setting(
        "604800",
        decimal(0),
        "Age at which an entry whose object cannot be found is dropped. It must be the same on every node.",
    )
    dequeue_from_legacy: bool = setting("yes", boolean, "If no, leave the queue .expiring_objects to other nodes.")
    processes: int = setting(
        "0",
        number(0),
        "Number of daemons that split the work, each with its own `process`. With 0, all nodes share it automatically.",
    )
    process: int = setting("0", number(0), "This daemon's number among `processes`, starting at 0.")
    internal_client_conf_path: str = setting(
        "", text, "Path of an internal-client.conf with the pipeline to use. If empty, the bare proxy is used."
    )
    expiring_objects_account_name: str = setting(
        "expiring_objects", text, "Account of the expiry queue, without the leading dot.", advanced=True
    )
    expiring_objects_container_divisor: int = setting(
        "86400",
        number(1),
        "Seconds covered by each container of the expiry queue. It must be the same on every node.",
        advanced=True,
    )


def delays_of(extra: Mapping[str, str]) -> tuple[dict[tuple[str, str], float], list[str]]:
    """Parses the delay_reaping_* keys. Returns the delays by account and container, and the errors.

    The container is "" for a delay that applies to a whole account.
    """
    found: dict[tuple[str, str], float] = {}
    problems: list[str] = []
    for key, value in extra.items():
        account, slash, container = key.removeprefix(DELAY_PREFIX).partition("/")
        try:
            seconds = float(value)
        except ValueError:
            seconds = -1.0
        if not account or (slash and not container) or not 0 <= seconds < float("inf"):
            problems.append(f"{key} = {value!r}: expected delay_reaping_ACCOUNT[/CONTAINER] = seconds, 0 or more")
        else:
            found[unquote(account), unquote(container)] = seconds
    return found, problems
