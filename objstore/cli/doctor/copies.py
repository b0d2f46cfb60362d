"""The doctor's check that the drives carry the current configuration (cluster/recovery/)."""

from collections.abc import Iterator

from objstore.cli.doctor.checks import DoctorFinding
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.recovery.drive_copies import EtcSnapshot, read_record
from objstore.cluster.recovery.drive_places import node_places
from objstore.cluster.recovery.survey import survey
from objstore.core.errors import DomainError
from objstore.runtime.config.errors import ConfigError

_DEADLINE_S = 2.0


def copy_warnings(directory: ClusterDirectory) -> Iterator[DoctorFinding]:
    """Yields one warning if a drive lacks the current copy. Other checks report drives that cannot be used."""
    if read_record(directory) is None:
        return
    try:
        own = EtcSnapshot.take(directory.etc).header
        found = survey([path for node in node_places(directory) for path in node.paths], _DEADLINE_S)
    except ConfigError, DomainError, OSError:
        return
    outdated = [
        f"{path.parent.name}/{path.name}"
        for path, drive in found.items()
        if (drive.cluster, drive.name) == (own.cluster, path.name)
        and (drive.copy is None or drive.copy.digest != own.digest)
    ]
    if outdated:
        yield DoctorFinding(
            "recovery",
            f"these drives lack the current copy of the configuration: {', '.join(outdated)}",
            "a running node writes it within seconds, or logs why it cannot; start a stopped one with: objstore up DIR",
        )
