"""The [DEFAULT] section of a server's ini file: its address, worker processes and logging.

The names and defaults are Swift's. The keys in IGNORED_SWIFT_KEYS are accepted in existing files but have no effect
here.
"""

import ipaddress
from dataclasses import dataclass

from objstore.runtime.config.priority import PrioritySettings
from objstore.runtime.config.processors import usable_cores
from objstore.runtime.config.settings import (
    SettingType,
    Switch,
    boolean,
    choice,
    decimal,
    number,
    setting,
    switch,
    text,
)
from objstore.runtime.config.statsd import StatsdSettings

ROLE_PORTS = {
    "proxy-server": 8080,
    "object-server": 6200,
    "container-server": 6201,
    "account-server": 6202,
    "console": 8090,
}
CLIENT_FACING_ROLES = ("proxy-server", "console")
"""The roles that clients connect to, which belong to no storage node."""

IGNORED_SWIFT_KEYS = frozenset(
    """
    bind_timeout keep_idle eventlet_debug log_custom_handlers log_udp_host log_udp_port
    log_statsd_label_mode log_statsd_emit_legacy disable_fallocate
    servers_per_port db_preallocation db_query_logging network_chunk_size disk_chunk_size reclaim_age
    swift_conf_file log_max_line_length log_address log_facility log_name log_headers
    trans_id_suffix expose_info admin_key disallowed_sections cors_allow_origin strict_cors_mode cors_expose_headers
    conn_timeout node_timeout http_timeout fallocate_reserve container_update_timeout auto_create_account_prefix
    """.split()
)
"""Swift's other [DEFAULT] keys. They are never reported as unknown, and an application that defines one checks its
value."""


ADMIT_ALL = "all"
Network = ipaddress.IPv4Network | ipaddress.IPv6Network


def _worker_count(text: str) -> int:
    if text.lower() == "auto":
        return usable_cores()
    count = int(text)
    if count < 0:
        raise ValueError("")
    return max(1, count)


workers = SettingType(_worker_count, "auto, or a whole number", is_plain=True)


def _networks(text: str) -> tuple[Network, ...]:
    found = []
    for item in text.replace(",", " ").split():
        try:
            found.append(ipaddress.ip_network(item))
        except ValueError as error:
            raise ValueError(str(error)) from None
    return tuple(found)


networks = SettingType(_networks, "addresses and networks like 10.0.0.5 10.1.0.0/16", is_plain=True)


@dataclass(frozen=True)
class ServerSettings(PrioritySettings, StatsdSettings):
    """Settings of the server process. Settings of the filters and the application may also be given here."""

    bind_ip: str = setting("0.0.0.0", text, "The address to listen on.")
    dual_stack: Switch = setting(
        "auto",
        switch,
        "Proxy and console: accept both IPv4 and IPv6 if bind_ip is 0.0.0.0 or ::. With auto, only `objstore server` "
        "does. A change needs a restart.",
    )
    bind_port: int = setting(
        "0",
        number(0, 65535),
        "The port to listen on. 0 selects the default: 8080 proxy, 8090 console, 6200 object, 6201 container, 6202 "
        "account.",
    )
    workers: int = setting(
        "auto",
        workers,
        "The number of worker processes. auto starts one for each core that the affinity mask and the CPU quota allow.",
    )
    combine_servers: bool = setting(
        "no",
        boolean,
        "Proxy, under `objstore up`: save memory by running the account, container and object server of each node in "
        "one process. A new cluster with several nodes in one directory sets it.",
    )
    combine_daemons: bool = setting(
        "no",
        boolean,
        "Proxy, under `objstore up`: save memory by running the daemons of all nodes in one process, which uses at "
        "most one core. A new cluster with several nodes in one directory sets it.",
    )
    share_processes: bool = setting(
        "no",
        boolean,
        "Proxy, under `objstore up`: save memory by running the proxy and the console in one process, and the servers "
        "and daemons of each node in another. `objstore up --dev` sets it.",
    )
    swift_dir: str = setting("/etc/swift", text, "The directory of swift.conf and the rings.")
    user: str = setting("", text, "The user to switch to after binding the port, when started as root.")
    devices: str = setting(
        "/srv/node", text, "Storage servers: the parent directory of the drives' directories or mount points."
    )
    mount_check: bool = setting("yes", boolean, "Storage servers: refuse a drive that is not a mount point.")
    drive_timeout: float = setting(
        "8",
        decimal(1),
        "Storage servers and daemons: the seconds after which an unresponsive drive is taken out of service (507), "
        "or a quarter of that while the node's other drives respond quickly. The drive returns automatically.",
    )
    recon_cache_path: str = setting(
        "/var/cache/swift",
        text,
        "Storage servers: the directory in which daemons store their results for recon and `objstore status`.",
    )
    admit: str = setting(
        ADMIT_ALL,
        choice(ADMIT_ALL, "rings"),
        "Storage servers: which clients may connect. rings allows the addresses in the rings, this machine's own and "
        "admit_hosts. all allows any client, so the port must be protected by other means.",
    )
    admit_hosts: tuple[Network, ...] = setting(
        "", networks, "With admit = rings: the addresses or networks of proxies that are in no ring."
    )
    cert_file: str = setting(
        "", text, "The TLS certificate (chain) in PEM, reloaded when it changes. It requires key_file."
    )
    key_file: str = setting("", text, "The private key of cert_file.")
    cert_dir: str = setting(
        "",
        text,
        "A folder whose subfolders each have a public.crt and a private.key. A client gets such a certificate if it "
        "requests one of its names, and cert_file lacks that name.",
    )
    monitor_certificate: bool = setting(
        "true",
        boolean,
        "Proxy and console: whether `objstore status` and `objstore ready` report the expiry of the certificate. "
        "Disable this if only a gateway connects, and it does not verify the certificate.",
    )
    log_level: str = setting(
        "INFO", choice("debug", "info", "warning", "error", "critical"), "The least severe level that is logged."
    )
    log_file: str = setting("", text, "The log file, which is rotated by size. If empty, logs go to standard error.")
    client_timeout: float = setting("60", decimal(0.001), "Seconds to wait for a client's next bytes.")
    client_min_rate: float = setting(
        "0",
        decimal(0),
        "The minimum upload rate, in bytes per second. A slower client gets 408 once the server has waited "
        "client_timeout for it in total. 0 disables the limit.",
        advanced=True,
    )
    trusted_gateways: tuple[Network, ...] = setting(
        "",
        networks,
        "Proxy and console: the addresses and networks of gateways whose X-Forwarded-For, X-Forwarded-Proto and "
        "Forwarded headers name the client, for policies, temporary URLs, login throttling and logs.",
    )
    require_proxy_protocol: bool = setting(
        "false",
        boolean,
        "Require every connection to begin with a PROXY line (version 1), in which a load balancer gives the "
        "client's address.",
        advanced=True,
    )
    max_clients: int = setting(
        "16384", number(1), "The maximum number of connections per worker, including idle ones.", advanced=True
    )
    keepalive_timeout: float = setting(
        "60",
        decimal(0),
        "Seconds for which an idle connection stays open. 0 closes it after each response.",
        advanced=True,
    )
    backlog: int = setting(
        "4096", number(1), "The maximum number of connections waiting to be accepted.", advanced=True
    )
    graceful_timeout: float = setting(
        "30",
        decimal(0),
        "Seconds that requests in progress are given to finish when the server stops or a worker is replaced.",
    )
