"""The doctor's check that MinIO's files, on drives that `objstore server` has taken over, are no longer needed."""

from collections.abc import Iterator
from pathlib import Path

from objstore.cli.doctor.checks import DoctorFinding
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.recovery.drive_places import node_places
from objstore.migrate.importing.takeover_files import TakeoverFiles
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.minio_drives import OWN_FOLDER


def takeover_warnings(directory: ClusterDirectory) -> Iterator[DoctorFinding]:
    try:
        paths = [Path(path).resolve() for node in node_places(directory) for path in node.paths]
        named = [each.parent for path in paths for each in (path, path.parent) if each.name == OWN_FOLDER]
        reason = TakeoverFiles(named).reason_to_keep()
    except ConfigError, OSError:
        return  # Other checks report these.
    if reason:
        yield DoctorFinding("import", reason, "copy the missing data from a running MinIO before you remove its files")
