"""The settings of [app:proxy-server] and [proxy-server:policy:N], with Swift's option names and objstore's defaults.

Where a default differs from Swift's, the option's description says why.
"""

from dataclasses import dataclass, fields, replace

from objstore.proxy.server.nodes.order import Affinity, NodeCount
from objstore.runtime.config.settings import (
    SettingProblem,
    Settings,
    SettingType,
    boolean,
    choice,
    decimal,
    names,
    number,
    plain_names,
    plain_text,
    setting,
    text,
)

node_count = SettingType(NodeCount.parse, "a number of nodes, or a number * replicas")
read_places = SettingType(
    lambda value: Affinity.parse(value, with_priority=True),
    "regions or zones with priorities, such as r1z1=100, r2=200",
)
write_places = SettingType(
    lambda value: Affinity.parse(value, with_priority=False), "regions or zones, such as r1, r2z1"
)
auto_count = SettingType(
    lambda value: None if value.lower() == "auto" else number(0).parse(value), "auto, or a whole number, 0 or more"
)


@dataclass(frozen=True)
class PolicyChoices(Settings):
    """Settings that a storage policy may override in [proxy-server:policy:N]."""

    sorting_method: str = setting(
        "shuffle", choice("shuffle", "timing", "affinity"), "How reads order the primaries of a partition."
    )
    read_affinity: Affinity = setting(
        "",
        read_places,
        "Priorities for sorting_method affinity, such as r1z1=100, r1=200. The lowest number is tried first.",
    )
    write_affinity: Affinity = setting(
        "",
        write_places,
        "Regions or zones that get object PUTs first, such as r1. Replication moves the copies to their primaries "
        "later. Ignored with strong consistency.",
    )
    write_affinity_node_count: NodeCount = setting(
        "2 * replicas", node_count, "Number of local drives that a write tries before remote ones."
    )
    write_affinity_handoff_delete_count: int | None = setting(
        "auto", auto_count, "Number of local handoffs that also get a DELETE when write_affinity is set.", advanced=True
    )
    concurrent_gets: bool = setting(
        "yes",
        boolean,
        "Send a hedged request to the next replica when the first is slow. Swift disables this by default, but without "
        "it a frozen node delays reads.",
    )
    concurrency_timeout: float = setting(
        "0.5", decimal(0), "Seconds without a response before a hedged request is sent."
    )
    consistency: str = setting(
        "cluster",
        choice("cluster", "available", "strong"),
        "With strong, a read sees every acknowledged write. With cluster, the proxy follows [objstore] in swift.conf.",
    )
    rebalance_missing_suppression_count: int = setting(
        "1",
        number(0),
        "Number of primaries whose 404 is ignored, because a rebalance may have assigned them a partition whose "
        "objects have not arrived yet.",
        advanced=True,
    )


@dataclass(frozen=True)
class ProxySettings(PolicyChoices):
    """How the proxy serves clients and queries storage servers."""

    node_timeout: float = setting("10", decimal(0.01), "Seconds to wait for a storage server's response.")
    recoverable_node_timeout: float = setting(
        "1",
        decimal(0.01),
        "Seconds a read may stall before it resumes from another replica. Swift's default is node_timeout.",
    )
    conn_timeout: float = setting("0.5", decimal(0.01), "Seconds to wait for a connection to a storage server.")
    post_quorum_timeout: float = setting(
        "0.5", decimal(0), "Seconds a write waits for the remaining replicas once it has a quorum."
    )
    lend_timeout: float = setting(
        "0.5",
        decimal(0.01),
        "Seconds without a quorum before a write also goes to a handoff for each unresponsive replica.",
        advanced=True,
    )
    client_timeout: float = setting("60", decimal(0.01), "Seconds a client may pause while it sends a body.")
    error_suppression_interval: float = setting(
        "60", decimal(0), "Seconds for which an error-limited drive is skipped."
    )
    error_suppression_limit: int = setting("10", number(0), "Number of errors after which a drive is error-limited.")
    request_node_count: NodeCount = setting("2 * replicas", node_count, "Maximum number of drives that a read tries.")
    timing_expiry: float = setting(
        "300",
        decimal(0),
        "Seconds for which sorting_method timing remembers a server's response time.",
        advanced=True,
    )
    read_local_drives: bool = setting(
        "yes",
        boolean,
        "Read small objects directly from this node's drives, without a request to its object servers. "
        "Their configuration files must be beside swift.conf.",
    )
    recheck_account_existence: float = setting("60", decimal(0), "Seconds for which account info is cached.")
    recheck_container_existence: float = setting("60", decimal(0), "Seconds for which container info is cached.")
    account_autocreate: bool = setting("no", boolean, "Create an account on its first use.")
    allow_account_management: bool = setting("no", boolean, "Let reseller admins PUT and DELETE accounts.")
    allow_open_expired: bool = setting("no", boolean, "Let X-Open-Expired read objects past their expiry.")
    max_containers_per_account: int = setting(
        "0", number(0), "Maximum number of containers in an account; 0 means no limit."
    )
    max_containers_whitelist: tuple[str, ...] = setting(
        "", names, "Accounts that are exempt from max_containers_per_account."
    )
    deny_host_headers: tuple[str, ...] = setting("", names, "Host names whose requests are refused.", advanced=True)
    expose_info: bool = setting("yes", boolean, "Serve GET /info.")
    disallowed_sections: tuple[str, ...] = setting(
        "swift.valid_api_versions", names, "Sections and section.keys that /info hides."
    )
    admin_key: str = setting("", plain_text, "Key for signed /info requests. An empty key disables them.")
    expiring_objects_account_name: str = setting(
        "expiring_objects",
        text,
        "Account of the expiry queue, without its leading dot. Do not change it.",
        advanced=True,
    )
    expiring_objects_container_divisor: int = setting(
        "86400", number(1), "Seconds of expiry time that share a queue container. Do not change it.", advanced=True
    )
    cors_allow_origin: tuple[str, ...] = setting(
        "", plain_names, "Origins whose pages may log in and use every container from a browser; * for all."
    )
    cors_expose_headers: tuple[str, ...] = setting(
        "", names, "Additional headers that the scripts of such pages may read."
    )
    strict_cors_mode: bool = setting(
        "yes", boolean, "Send no CORS headers to origins that are not allowed.", advanced=True
    )

    def of_cluster(self, is_strong: bool) -> ProxySettings:
        """Returns these settings with `consistency = cluster` replaced by the cluster's consistency."""
        if self.consistency != "cluster":
            return self
        return replace(self, consistency="strong" if is_strong else "available")

    @property
    def is_strong(self) -> bool:
        assert self.consistency != "cluster", "of_cluster() was not called"
        return self.consistency == "strong"

    def for_policy(self, pairs: dict[str, str]) -> tuple[ProxySettings, list[SettingProblem]]:
        """Returns these settings with the overrides of one policy's section, and the problems in that section."""
        choices, problems = PolicyChoices.from_pairs(pairs)
        changed = {item.name: getattr(choices, item.name) for item in fields(choices) if item.name in pairs}
        return replace(self, **changed), problems
