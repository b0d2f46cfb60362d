"""What is found at the paths of drives before a start. Nothing is changed, and a hung drive only misses a deadline."""

import os
from collections.abc import Iterable
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from objstore.cluster.recovery.sealed_copy import CopyHeader, LaterFormat, UnusableCopy, read_copy
from objstore.ring.identity.drive_label import DIRECTORY as LABELS
from objstore.ring.identity.drive_label import read_labels
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA
from objstore.runtime.disk.minio_drives import minio_refusal
from objstore.runtime.process import expendable


@dataclass(frozen=True, slots=True)
class FoundDrive:
    """The state of one path.

    data: The resolved directory that has the drive's data: the path itself, or its folder objstore-data.
    cluster, name, address: The fields of one of its labels, or "" if it has none.
    copy: The header of its copy of the configuration, if that is intact.
    problem: Why the drive or its copy cannot be read, or "".
    minio_refusal: The message for a path that is on a drive of MinIO, or "".
    """

    data: str
    cluster: str = ""
    name: str = ""
    address: str = ""
    exists: bool = False
    is_mounted: bool = False
    copy: CopyHeader | None = None
    problem: str = ""
    has_later_format: bool = False
    minio_refusal: str = ""

    @property
    def is_blank(self) -> bool:
        """Whether nothing shows that a cluster has used the path. It may be an empty mount point."""
        return not (self.cluster or self.copy or self.problem or self.minio_refusal)


def survey(paths: Iterable[Path], deadline_s: float) -> dict[Path, FoundDrive]:
    """Inspects the paths in another process, because the supervisor must have no threads when it forks."""
    wanted = list(dict.fromkeys(paths))

    def inspect_all() -> list[dict[str, Any]]:
        found = call_with_timeout({path: partial(_inspect, path) for path in wanted}, deadline_s)
        return [asdict(found.get(path) or FoundDrive(str(path), problem="it does not respond")) for path in wanted]

    results = expendable.result_of(inspect_all) if wanted else []
    return {
        path: FoundDrive(**{**each, "copy": each["copy"] and CopyHeader(**each["copy"])})
        for path, each in zip(wanted, results, strict=True)
    }


def _inspect(path: Path) -> FoundDrive:
    found = FoundDrive(os.path.realpath(path))
    try:
        data = Path(found.data)
        if presence.is_usable_dir(data / LINKED_DATA) and not presence.is_usable_dir(data / LABELS):
            data /= LINKED_DATA
        found = FoundDrive(str(data), exists=presence.is_usable_dir(data), is_mounted=os.path.ismount(found.data))
        if (label := next(iter(read_labels(data).values()), None)) is not None:
            found = replace(found, cluster=label.cluster, name=label.name, address=label.addresses[0])
        elif refusal := minio_refusal(data):
            return replace(found, minio_refusal=refusal)
        copy = read_copy(data)
        return replace(found, copy=copy.header if copy else None)
    except UnusableCopy as error:
        return replace(found, problem=f"its copy {error}", has_later_format=isinstance(error, LaterFormat))
    except OSError as error:
        return replace(found, problem=f"it cannot be read ({error.strerror})")
