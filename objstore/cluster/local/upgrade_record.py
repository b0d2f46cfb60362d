"""upgrade.json beside swift.conf: what a machine knows about its upgrade (migrate/). A new cluster has no such file.

Earlier releases ignore it. The functions raise BadFields or OSError.
"""

import json
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, NamedTuple

from objstore.cluster.local.traffic_settings import give_to_owner
from objstore.cluster.strict_json import BadFields, Fields
from objstore.runtime.config.cluster import FILE_NAME as SWIFT_CONF
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk.fs import Fs

FILE_NAME = "upgrade.json"
REPORT = "upgrade"
"""The name under which an agent serves member_report()."""
DATABASE_CHECKSUMS, BLOCK_CHECKSUMS = "checksums for listings", "block checksums for large objects"
"""The work that continues while the store serves."""
_LOCK_S = 30.0
_BUCKETS_MAX = 1_000_000
_TEXT_MAX = 1 << 16


class KeptBucket(NamedTuple):
    """A bucket with keys that could not be converted. `key` and `reason` describe the first of them."""

    account: str
    bucket: str
    key_count: int
    key: str
    reason: str


@dataclass(frozen=True, slots=True)
class UpgradeRecord:
    """consented_s: When the machine passed its checks, and agreed to the upgrade.
    limit_s: The longest downtime that its operator accepts.
    downtime_s: Its drives' share of the expected downtime.
    has_keys: It has a proxy, and so can convert encrypted objects.
    rings: A digest of its rings.
    unusable: Its drives that could not be examined, as NODE/DRIVE.
    without: The nodes and drives that an operator has excluded.
    converts: The cluster has, or had, versions as links. A drive that misses their conversion must not return.
    background: The work that is left while the store serves.
    """

    consented_s: int = 0
    limit_s: int = 0
    downtime_s: int = 0
    has_keys: bool = False
    rings: str = ""
    unusable: tuple[str, ...] = ()
    without: tuple[str, ...] = ()
    converts: bool = False
    background: tuple[str, ...] = ()
    kept: tuple[KeptBucket, ...] = ()

    @classmethod
    def parse(cls, fields: Fields) -> UpgradeRecord:
        return cls(
            fields.number("consented_s"),
            fields.number("limit_s"),
            fields.number("downtime_s"),
            fields.truth("has_keys"),
            fields.text("rings"),
            texts_in(fields, "unusable"),
            texts_in(fields, "without"),
            fields.truth("converts"),
            texts_in(fields, "background"),
            tuple(_kept_buckets(fields)),
        )

    def to_json(self) -> dict[str, Any]:
        return asdict(self) | {"kept": [each._asdict() for each in self.kept]}


def read_record(etc: Path) -> UpgradeRecord:
    """Returns an empty record if there is no file."""
    try:
        return UpgradeRecord.parse(Fields.parse((etc / FILE_NAME).read_bytes(), str(etc / FILE_NAME)))
    except FileNotFoundError:
        return UpgradeRecord()


def change_record(etc: Path, change: Callable[[UpgradeRecord], UpgradeRecord]) -> UpgradeRecord:
    """Durably stores what a function makes of the record, and returns it. Also raises LockTimeout."""
    fs, lock, owner = Fs(), etc / ".upgrade.lock", (etc / SWIFT_CONF).stat()
    with fs.lock(str(lock), _LOCK_S):
        give_to_owner(lock, owner)
        if (record := change(before := read_record(etc))) != before:
            fs.replace_file(str(etc / FILE_NAME), json.dumps(record.to_json(), indent=1).encode(), 0o600)
            give_to_owner(etc / FILE_NAME, owner)
    return record


def member_report(etc: Path) -> dict[str, Any]:
    """Returns what the other members need to know. Also raises ConfigError."""
    # The record is read last, so that it has everything that was decided before these steps.
    steps = sorted(load_cluster(etc).upgrade_steps)
    return read_record(etc).to_json() | {"kept": [], "steps": steps}


def texts_in(fields: Fields, name: str) -> tuple[str, ...]:
    found = fields.plain().get(name)
    if not isinstance(found, list) or not all(isinstance(each, str) and each.isprintable() for each in found):
        raise BadFields(f"{FILE_NAME}: {name}: expected a list of names")
    return tuple(found)


def _kept_buckets(fields: Fields) -> Iterator[KeptBucket]:
    for each in fields.objects("kept", _BUCKETS_MAX):
        account, bucket, key, reason = (each.long_text(n, _TEXT_MAX) for n in ("account", "bucket", "key", "reason"))
        yield KeptBucket(account, bucket, each.number("key_count"), key, reason)
