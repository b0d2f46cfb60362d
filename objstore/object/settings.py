"""The settings of [app:object-server]. Names are Swift's, as are the defaults unless noted."""

from dataclasses import dataclass

from objstore.runtime.config.settings import Settings, SettingType, boolean, decimal, number, setting, text
from objstore.runtime.disk.devices import Reserve

_reserve = SettingType(Reserve.parse, "bytes, or a percentage such as 1%", is_plain=True)
_header_names = SettingType(
    lambda value: tuple(dict.fromkeys(name.strip().lower() for name in value.split(",") if name.strip())),
    "header names separated by commas",
)
_yes_no_unset = SettingType(
    lambda value: None if not value else boolean.parse(value), "yes, no, or nothing (serve everything)"
)


@dataclass(frozen=True)
class ObjectServerSettings(Settings):
    """The settings of an object server. Times are in seconds."""

    devices: str = setting("/srv/node", text, "Directory that holds one mount point for each drive.")
    mount_check: bool = setting("yes", boolean, "Refuse a drive that is not a mount point.")
    recon_cache_path: str = setting(
        "/var/cache/swift", text, "Directory in which the replicator records this node's drives."
    )
    fallocate_reserve: Reserve = setting(
        "1%",
        _reserve,
        "Free space that uploads must leave, in bytes or as a percentage of the drive. Deletes still work below it.",
    )
    container_update_timeout: float = setting(
        "0.5",
        decimal(0),
        "Time that a PUT waits for its container update before it leaves the update to the updater (Swift: 1).",
    )
    conn_timeout: float = setting("0.5", decimal(0), "Timeout for connecting to a container server.")
    allowed_headers: tuple[str, ...] = setting(
        "Content-Disposition, Content-Encoding, X-Delete-At, X-Object-Manifest, X-Static-Large-Object, "
        "Cache-Control, Content-Language, Expires, X-Robots-Tag",
        _header_names,
        "Headers that are stored with an object in addition to its metadata.",
    )
    reclaim_age: float = setting(
        "604800",
        decimal(0),
        "Seconds for which a tombstone is kept. It is kept longer while any drive is not being replicated.",
    )
    replication_server: bool | None = setting(
        "", _yes_no_unset, "If yes, serve only replication. If no, serve everything else. If empty, serve both."
    )
    replication_concurrency: int = setting(
        "4", number(1), "Number of SSYNC sessions that one worker serves concurrently."
    )
    replication_concurrency_per_device: int = setting(
        "1", number(1), "Number of SSYNC sessions that may write to one drive concurrently, across all workers."
    )
    replication_lock_timeout: float = setting(
        "15", decimal(0), "Time that an SSYNC session waits for the locks of its drive and its partition."
    )
    replication_failure_threshold: int = setting(
        "100",
        number(1),
        "Number of failures after which an SSYNC session is aborted, if replication_failure_ratio is also exceeded.",
        advanced=True,
    )
    replication_failure_ratio: float = setting(
        "1.0", decimal(0), "Failures per success that an SSYNC session must exceed to be aborted.", advanced=True
    )
    etag_validate_pct: float = setting(
        "100", decimal(0, 100), "Percentage of reads that verify the MD5 of an object without any other checksum."
    )
    max_upload_time: float = setting("86400", decimal(1), "Maximum duration of one upload.", advanced=True)
    mb_per_sync: int = setting(
        "512", number(1), "Number of MiB after which an upload is flushed to disk.", advanced=True
    )
    disable_fallocate: bool = setting("no", boolean, "Do not reserve space for an upload at its start.", advanced=True)
    network_chunk_size: int = setting(
        "1048576",
        number(4096, 1 << 24),
        "Bytes of an upload per write to disk. Large uploads use four times as many, as long as few run at once.",
        advanced=True,
    )
    disk_chunk_size: int = setting(
        "262144", number(4096, 1 << 24), "Bytes per read from disk, if a filter has to see the body.", advanced=True
    )
    keep_cache_size: int = setting(
        "5242880", number(0), "Larger objects may leave the page cache once they are read.", advanced=True
    )
    keep_cache_private: bool = setting(
        "yes", boolean, "Keep objects that were read with a token in the page cache too (Swift: no).", advanced=True
    )
    threads_per_disk: int = setting(
        "4",
        number(1, 64),
        "Native threads per drive for slow work, so that it does not block other requests. Replication has as many.",
        advanced=True,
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
