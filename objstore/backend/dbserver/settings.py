"""The settings that account and container servers share. Names and defaults are Swift's."""

from dataclasses import dataclass

from objstore.runtime.config.settings import Settings, SettingType, boolean, setting, text
from objstore.runtime.disk.devices import Reserve


def _yes_no_or_both(value: str) -> bool | None:
    if not value:
        return None
    parsed: bool = boolean.parse(value)
    return parsed


_reserve = SettingType(Reserve.parse, "bytes, or a percentage such as 1%", is_plain=True)
_serving = SettingType(_yes_no_or_both, "yes, no, or empty")


@dataclass(frozen=True)
class DatabaseServerSettings(Settings):
    """The drives on which a server stores its databases, and the requests that it serves."""

    devices: str = setting("/srv/node", text, "Directory that holds a directory or mount point for each drive.")
    mount_check: bool = setting("true", boolean, "Respond with 507 for a drive that is not a mount point.")
    recon_cache_path: str = setting(
        "/var/cache/swift", text, "Directory in which the replicator records this node's drives."
    )
    fallocate_reserve: Reserve = setting(
        "1%",
        _reserve,
        "Free space that writes must leave, in bytes or percent of the drive. Listing rows may use half of it, and "
        "deletions all of it.",
    )
    replication_server: bool | None = setting(
        "", _serving, "yes: serve only REPLICATE; no: serve all other requests; empty: serve both.", advanced=True
    )
    auto_create_account_prefix: str = setting(
        ".", text, "Accounts with this prefix are created on first use. Do not change it.", advanced=True
    )
    db_preallocation: bool = setting(
        "off", boolean, "Accepted for compatibility with Swift, and ignored: SQLite files are small.", advanced=True
    )
    fallocate: bool = setting("true", boolean, "Accepted for compatibility with Swift, and ignored.", advanced=True)
