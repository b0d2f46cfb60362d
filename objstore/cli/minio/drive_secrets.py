"""Verifies that the drives alone could restore a cluster's secrets, without which no object can be found."""

import shlex
from collections.abc import Mapping
from pathlib import Path

from objstore.admin.node.drive_keeper import directory_secrets
from objstore.cli.cluster.options.kms_key import RECOVERY_VARIABLE, VARIABLE
from objstore.cli.environment import secret
from objstore.cli.minio.directory_place import recovery_key_on
from objstore.cli.terminal import FAILED, CommandError
from objstore.cluster.directory import ON_DRIVE, ClusterDirectory
from objstore.cluster.recovery.drive_copies import EtcSnapshot
from objstore.cluster.recovery.recovery_key import recovery_secret
from objstore.cluster.recovery.sealed_copy import read_copy
from objstore.cluster.setup.linked_drives import links
from objstore.core.errors import DomainError
from objstore.runtime.disk import presence
from objstore.runtime.polling import polls

_WAIT_S, _POLL_S = 60.0, 0.5
"""A running cluster writes the copies within a few seconds of a change."""


def require_secrets_on_drives(directory: ClusterDirectory, environ: Mapping[str, str]) -> None:
    """Waits until each drive has a current copy of DIR/etc that the next start can open. Raises CommandError."""
    _require_key_elsewhere(directory, environ)
    attempts = polls(_WAIT_S, _POLL_S)
    for link, data in links(directory).items():
        while problem := _problem(directory, data):
            if not next(attempts, False):
                command = f"objstore drive replace {link.parent.name} {link.name} --cluster {directory.root}"
                raise CommandError(
                    f"{data}: the drive could not restore the cluster's secrets, because {problem}; make sure that "
                    "it is mounted, writable and not full",
                    *(
                        []
                        if presence.is_usable_dir(data)
                        else [f"if an empty folder has replaced it, first run: {command}"]
                    ),
                    code=FAILED,
                )


def _require_key_elsewhere(directory: ClusterDirectory, environ: Mapping[str, str]) -> None:
    """With --dir, the drives carry no key. The operator must have one that would outlast the directory."""
    if directory.root.name.startswith(ON_DRIVE):
        return
    given = recovery_secret(secret(environ, RECOVERY_VARIABLE) or "")
    if not any(each.kind != "recovery" or each == given for each in directory_secrets(directory)):
        command = shlex.join(["objstore", "recovery-key", str(directory.root)])
        raise CommandError(
            f"the moved data would be lost with {directory.root}, which has the only key to the cluster's secrets",
            f"set {VARIABLE}, or keep the output of `{command}` elsewhere and set {RECOVERY_VARIABLE} to it",
            code=FAILED,
        )


def _problem(directory: ClusterDirectory, data: Path) -> str:
    try:
        copy = read_copy(data)
        if copy is None or copy.header.digest != EtcSnapshot.take(directory.etc).header.digest:
            return "it has no current copy of the configuration"
        secrets = list(directory_secrets(directory))
        if directory.is_disposable:  # Only the drive's own key and the variable outlast the directory.
            secrets = [each for each in secrets if each.kind == "kms"]
            secrets += [recovery_secret(key) for key in [recovery_key_on(data.parent)] if key]
        return "" if copy.unseal(secrets) is not None else "no key that would be left opens its copy"
    except (DomainError, OSError) as error:
        return f"its copy cannot be read ({error})"
