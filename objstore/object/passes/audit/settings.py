"""The settings of [object-auditor]. Names and defaults are Swift's."""

import math
from dataclasses import dataclass

from objstore.backend.daemon.settings import WORKERS_DOC, WORKERS_MAX, AuditorSettings
from objstore.runtime.config.settings import SettingType, decimal, names, number, setting

RSYNC_LEFTOVER_S = 86_400.0
TEMPORARY_AGE_S_MIN = 3600.0
"""The lowest allowed temporary_age, because an upload may pause this long between two pieces."""
TOMBSTONE_LIFE_S = 86_400.0
"""The minimum time for which the tombstone of a watcher's DELETE is kept."""
_YIELDS = "The default yields to verify_days."


def _age(text: str) -> float:
    if text.lower() == "auto":
        return RSYNC_LEFTOVER_S
    value = float(text)
    if not 0 <= value < float("inf"):
        raise ValueError("")
    return value


def _temporary_age(text: str) -> float:
    value = float(text)
    if value != 0 and not TEMPORARY_AGE_S_MIN <= value < float("inf"):
        raise ValueError("")
    return value


def _sizes(text: str) -> tuple[int, ...]:
    sizes = sorted({int(item) for item in text.split(",") if item.strip()})
    if sizes and sizes[0] < 0:
        raise ValueError("")
    return tuple(sizes)


_age_or_auto = SettingType(_age, "auto, or seconds; 0 keeps the files")
_byte_sizes = SettingType(_sizes, "numbers of bytes separated by commas")


@dataclass(frozen=True)
class ObjectAuditorSettings(AuditorSettings):
    """Verifies every stored object against its checksum, and quarantines corrupt ones. Zero-byte files are found
    first."""

    OF_NEW_CLUSTER = {"interval": "3600"}

    interval: float = setting("30", decimal(0), "Seconds from the start of one pass to the start of the next.")
    concurrency: int = setting(
        "1", number(1, WORKERS_MAX), f"Number of drives that are read concurrently. {WORKERS_DOC}"
    )
    files_per_second: float = setting(
        "20",
        decimal(0),
        f"Maximum objects read per second and drive; 32 packed objects count as one. 0 means no limit. {_YIELDS}",
    )
    bytes_per_second: float = setting(
        "10000000", decimal(0), f"Maximum bytes read per second and drive. 0 means no limit. {_YIELDS}"
    )
    zero_byte_files_per_second: float = setting(
        "50",
        decimal(0),
        f"Maximum objects checked per second by the initial scan for zero-byte files. 0 skips that scan. {_YIELDS}",
    )
    object_size_stats: tuple[int, ...] = setting(
        "",
        _byte_sizes,
        "Upper bounds, in bytes, of the size classes in which objects are counted. Larger objects form one more class.",
    )
    rsync_tempfile_timeout: float = setting(
        "auto",
        _age_or_auto,
        "Age in seconds at which the files of an interrupted rsync are removed. auto means one day.",
    )
    temporary_age: float = setting(
        "86400",
        SettingType(_temporary_age, "seconds, 3600 or more; 0 keeps the files"),
        "Age in seconds at which files in a drive's tmp/ are removed. Interrupted uploads and database transfers "
        "leave them there.",
    )
    reclaim_age: float = setting(
        "604800", decimal(TOMBSTONE_LIFE_S), "Seconds for which a tombstone is kept, as in the object server."
    )
    watchers: tuple[str, ...] = setting(
        "", names, "Entry points of plug-ins that inspect every object, such as objstore#dark_data."
    )
    disk_chunk_size: int = setting("65536", number(4096, 1 << 24), "Bytes read from disk at a time.", advanced=True)
    threads_per_disk: int = setting("1", number(1, 64), "Number of native threads that read one drive.", advanced=True)

    @property
    def worker_count(self) -> int:
        return self.concurrency

    def concurrency_among(self, workers: int) -> int:
        return math.ceil(self.concurrency / workers)
