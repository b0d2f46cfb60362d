"""What a node keeps of its checks' findings, for `objstore status` and for the next check.

Drives remember most losses with their damage markers. These files have the rest:

    DIR/cache/check/losses.json     see cluster/health/known_losses.py
    DIR/cache/check/corrupt.json    {hash: "account/bucket"} for the objects whose copies were all corrupt
"""

import json
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from objstore.admin.check.directory import CheckDirectory
from objstore.admin.check.findings import FindingKind, FindingSeverity
from objstore.admin.check.options import CheckOptions
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.known_losses import read_losses, write_losses
from objstore.runtime.disk.fs import Fs

_CORRUPT_KEPT = 10_000


def corrupt_objects(directory: ClusterDirectory) -> dict[str, str]:
    """Returns {} if the file is missing or damaged."""
    with suppress(OSError, ValueError, AttributeError):
        return {each: str(bucket) for each, bucket in json.loads(_path(directory).read_bytes()).items()}
    return {}


def remember_findings(
    directory: ClusterDirectory, options: CheckOptions, findings: Iterable[Mapping[str, Any]], *, is_complete: bool
) -> None:
    """Replaces what earlier checks have found in the buckets that this one has covered completely. Raises OSError."""

    def is_kept(bucket: str) -> bool:
        return not (is_complete and options.covers(*bucket.partition("/")[::2]))

    losses, corrupt = Counter[str](), {each: name for each, name in corrupt_objects(directory).items() if is_kept(name)}
    for each in findings:
        bucket = "/".join(filter(None, (each["account"], each["bucket"])))
        is_loss = each["severity"] == FindingSeverity.DAMAGED and each["kind"] != FindingKind.UNREACHABLE
        losses[bucket] += is_loss and not (each["is_repaired"] or each["has_marker"])
        if each["kind"] == FindingKind.CORRUPT and len(corrupt) < _CORRUPT_KEPT:
            corrupt[each["hash"]] = bucket
    write_losses(directory, {each: count for each, count in read_losses(directory).items() if is_kept(each)} | +losses)
    Fs().replace_file(str(_path(directory)), json.dumps(corrupt).encode(), 0o600)


def _path(directory: ClusterDirectory) -> Path:
    return CheckDirectory.of(directory).path / "corrupt.json"
