"""The place of the cluster's directory, when only the drives outlast a container and the root keys may change.

A node with one drive keeps the directory on it. A node with several must survive the failure of any one, so its
directory is elsewhere, and `objstore up` restores it from the drives whenever it is gone:

    DRIVE/.objstore         the directory, or a link to it
    DRIVE/.objstore-key     the name of that directory, and the recovery key that opens the drive's copy of it

With MINIO_KMS_SECRET_KEY, the directory is never on a drive, and the word `sealed` takes the place of the recovery key.

Drives that have been erased lack the name, so they never meet the directory of their former cluster.
See doc/decisions/0065-minio-start.md.
"""

import hashlib
import os
import re
import secrets
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from objstore.admin.node.drive_keeper import copy_change
from objstore.cli.cluster.options import kms_key
from objstore.cli.environment import option_value
from objstore.cli.minio import exposed_directory
from objstore.cli.terminal import CommandError
from objstore.cluster.directory import KEY_ON_DRIVE, ON_DRIVE, ClusterDirectory, is_squatted, temporary_state_folder
from objstore.cluster.recovery.drive_places import node_places
from objstore.cluster.recovery.kms_key import read_kms_key, store_kms_key
from objstore.cluster.recovery.recovery_key import create_recovery_key, read_recovery_key
from objstore.cluster.recovery.sealed_copy import SealingSecret, read_copy
from objstore.core.errors import DomainError
from objstore.core.wire.identity import cluster_id
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA, is_mounted
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import minio_refusal
from objstore.runtime.disk.secret_modes import restrict_to_owner
from objstore.runtime.process import expendable, lock

_KEY_LINE = re.compile(rf"({re.escape(ON_DRIVE)}-[0-9a-f]{{16}}) (\S{{1,100}})\n")
_SEALED = "sealed"


@dataclass(frozen=True, slots=True)
class DirectoryPlace:
    """The directory for some drives.

    recovery_key: The one that the drives carry, or "".
    sealing_key: The key of MINIO_KMS_SECRET_KEY, if that is set.
    exposed: The directory on a drive of which `directory` is a new copy.
    """

    directory: ClusterDirectory
    recovery_key: str = field(default="", repr=False)
    sealing_key: SealingSecret | None = None
    exposed: ClusterDirectory | None = None

    def record(self, warn: Callable[[str], None] = lambda text: None) -> None:
        """Leaves the key and the link on the drives, once the directory exists.

        Raises CommandError, ConfigError or OSError.
        """
        directory = self.directory
        key = read_recovery_key(directory.etc) or create_recovery_key(directory.etc, Fs())
        if directory.root.name == ON_DRIVE:
            return
        drives = list(_drives_in_use(directory))
        if self.sealing_key is not None:
            store_kms_key(directory.etc, self.sealing_key, Fs())
        if read_kms_key(directory.etc) is not None:
            self._seal(drives, key)
            key = _SEALED
        for drive in drives:
            try:
                if _read_key(drive) != (directory.root.name, key):
                    Fs().replace_file(str(drive / KEY_ON_DRIVE), f"{directory.root.name} {key}\n".encode(), 0o600)
                if text := restrict_to_owner(drive / KEY_ON_DRIVE)[1]:
                    warn(f"warning: {text}")
                exposed_directory.remove_leftover(drive)
            except OSError as error:  # A failed or full drive must not prevent the start.
                if key == _SEALED and recovery_key_on(drive):
                    warn(f"warning: {drive}: still has the key of the secrets on it ({error.strerror})")
        if self._is_exposed:
            assert self.exposed is not None
            if (directory.root.name, key) not in map(_read_key, drives):
                raise CommandError(f"cannot seal the secrets: no drive takes the file {KEY_ON_DRIVE}")
            exposed_directory.remove(self.exposed)
        for drive in drives:
            publish(directory, drive)

    @property
    def _is_exposed(self) -> bool:
        """A takeover calls record() twice, and the second call finds a link in the place of the directory."""
        return self.exposed is not None and self.exposed.exists and not presence.is_symlink(self.exposed.root)

    def _seal(self, drives: Sequence[Path], key: str) -> None:
        """Makes sure that the drives have copies which need no key that has been on them."""
        carried = set(filter(None, map(recovery_key_on, drives)))
        if self._is_exposed or key in carried:
            create_recovery_key(self.directory.etc, Fs())
        if self._is_exposed or carried:
            is_safe, problems = expendable.result_of(partial(copy_change, self.directory))
            if not is_safe or not any(map(_has_sealed_copy, _data_folders(self.directory))):
                raise CommandError(*problems, f"cannot seal the secrets with {kms_key.VARIABLE}: no drive takes a copy")


def place_for(drives: Sequence[Path], environ: Mapping[str, str]) -> DirectoryPlace:
    """Returns the place of the drives' directory, which need not exist. Raises CommandError or ConfigError."""
    if (sealing_key := kms_key.given_key(environ)) is None:
        if any(key == _SEALED for _, key in filter(None, map(_read_key, drives))):
            raise kms_key.missing_key()
        return _found_place(drives, environ, is_sealed=False)
    place = replace(_found_place(drives, environ, is_sealed=True), sealing_key=sealing_key)
    old = place.directory
    if not old.exists or lock.is_held(old.run) or (old.is_disposable and not _shares_a_volume(old.root, drives)):
        return place
    name = old.root.name
    if not old.is_disposable:  # A repeated attempt replaces the copy of the previous one.
        identity = os.fsencode(f"{cluster_id(load_cluster(old.etc).secrets)} {old.root}")
        name = f"{ON_DRIVE}-{hashlib.sha256(identity).hexdigest()[:16]}"
    new = ClusterDirectory(_off_drives(drives, environ, is_sealed=True) / name)
    if new == old:
        return place
    exposed_directory.copy_to(old, new)
    return replace(place, directory=new, exposed=old)


def _found_place(drives: Sequence[Path], environ: Mapping[str, str], *, is_sealed: bool) -> DirectoryPlace:
    on_drives = [ClusterDirectory(Path(os.path.realpath(drive)) / ON_DRIVE) for drive in drives]
    for each in on_drives:
        if presence.is_usable_dir(each.etc) and not presence.is_symlink(each.root):
            return DirectoryPlace(each)
    elsewhere = partial(_off_drives, drives, environ, is_sealed=is_sealed)
    if keys := Counter(filter(None, map(_read_key, drives))):
        name, key = keys.most_common(1)[0][0]
        known = next((each for _, each in linked_directories(drives) if each.root.name == name), None)
        return DirectoryPlace(known or ClusterDirectory(elsewhere() / name), "" if key == _SEALED else key)
    for drive in drives:
        _check_new(drive)
    if len(drives) > 1 or is_sealed:
        return DirectoryPlace(ClusterDirectory(elsewhere() / f"{ON_DRIVE}-{secrets.token_hex(8)}"))
    if presence.is_symlink(on_drives[0].root):  # publish() has left it for other drives.
        on_drives[0].root.unlink()
    return DirectoryPlace(on_drives[0])


def linked_directories(drives: Sequence[Path]) -> Iterator[tuple[Path, ClusterDirectory]]:
    """Yields each drive that stands for an existing directory, with that directory. A failing drive is skipped."""
    for drive in drives:
        with suppress(OSError):
            if (directory := ClusterDirectory.named(drive)).exists:
                yield drive, directory


def publish(directory: ClusterDirectory, folder: Path) -> None:
    """Makes a folder stand for the directory in other commands, such as the health check of the image.

    The folder is left alone if it is missing, unwritable, or in use by MinIO or as the directory of a cluster.
    """
    link = Path(os.path.realpath(folder)) / ON_DRIVE
    with suppress(OSError):
        is_free = presence.is_symlink(link) or not (
            presence.exists(link) or presence.exists(ClusterDirectory(folder).swift_conf)
        )
        if is_free and not minio_refusal(folder) and directory.root not in (link.resolve(), link.parent):
            Fs().replace_symlink(str(directory.root), str(link))


def recovery_key_on(drive: Path) -> str:
    """Returns the recovery key that a drive carries, or ""."""
    key = (_read_key(drive) or ("", ""))[1]
    return "" if key == _SEALED else key


def _check_new(drive: Path) -> None:
    if refusal := minio_refusal(drive):
        raise CommandError(refusal)
    if presence.is_file(ClusterDirectory(drive).swift_conf):
        raise CommandError(f"{drive}: is the directory of a cluster; start that with: objstore up {drive}")
    if presence.is_usable_dir(drive) and not os.access(drive, os.W_OK):
        raise CommandError(
            f"{drive}: user {os.getuid()} cannot write to it; change its owner, or run the container as root like "
            "MinIO's, with the image objstore:minio"
        )


def _off_drives(drives: Sequence[Path], environ: Mapping[str, str], *, is_sealed: bool) -> Path:
    """Returns a folder that is on none of the drives: that of OBJSTORE_CLUSTER, or else the user's folder for state.

    A user without a writable home gets a temporary folder. That suffices, because the drives can restore the directory.
    is_sealed: Also avoid the volumes of the drives.
    """

    def is_suitable(folder: Path) -> bool:
        is_writable = os.access(_nearest(folder), os.W_OK)
        is_on_drive = any(folder.is_relative_to(os.path.realpath(drive)) for drive in drives)
        is_on_drive = is_on_drive or (is_sealed and _shares_a_volume(folder, drives))
        return is_writable and not is_on_drive and not minio_refusal(folder)

    state = environ.get("XDG_STATE_HOME") or (environ.get("HOME") and f"{environ['HOME']}/.local/state")
    for text in filter(None, (option_value(environ, "OBJSTORE_CLUSTER"), state and f"{state}/objstore")):
        if is_suitable(folder := Path(os.path.realpath(os.path.expanduser(text)))):
            return folder
    for text in filter(None, (environ.get("TMPDIR"), "/var/tmp", "/tmp")):
        with suppress(OSError):
            if is_suitable(folder := temporary_state_folder(Path(os.path.realpath(text)))):
                folder.mkdir(mode=0o700, exist_ok=True)
                if not is_squatted(folder):
                    return folder
    raise CommandError("the cluster needs a writable folder that is on none of its drives; set XDG_STATE_HOME to one")


def _shares_a_volume(folder: Path, drives: Sequence[Path]) -> bool:
    """Returns whether a folder is on the file system of a drive, as /data is for /data/d1.

    A file system that also has the temporary files does not count, because the machine may have no other.
    """

    def device(path: Path) -> int | None:
        with suppress(OSError):
            return _nearest(Path(os.path.realpath(path))).stat().st_dev
        return None

    return device(folder) in set(map(device, drives)) - {None, device(Path("/")), device(Path("/var/tmp"))}


def _nearest(path: Path) -> Path:
    return next(each for each in (path, *path.parents) if presence.is_reachable(each))


def _data_folders(directory: ClusterDirectory) -> list[Path]:
    return [path for node in node_places(directory) for path in node.paths]


def _has_sealed_copy(data: Path) -> bool:
    with suppress(OSError, DomainError):
        return (copy := read_copy(data)) is not None and "kms" in copy.keys
    return False


def _read_key(drive: Path) -> tuple[str, str] | None:
    with suppress(OSError), open(drive / KEY_ON_DRIVE, encoding="ascii", errors="replace") as file:
        if found := _KEY_LINE.fullmatch(file.read(200)):
            return found[1], found[2]
    return None


def _drives_in_use(directory: ClusterDirectory) -> Iterator[Path]:
    """Yields the node's drives as their operator names them, unless they are absent or belong to another user."""
    own_id = cluster_id(load_cluster(directory.etc).secrets)
    for node in node_places(directory):
        mount_check = any(server.settings.mount_check for server in node.servers)
        for path in node.paths:
            with suppress(OSError, DomainError):
                data = path.resolve()
                if (is_mounted(data) if mount_check else presence.is_usable_dir(data)) and not minio_refusal(data):
                    if (copy := read_copy(data)) is None or copy.header.cluster == own_id:
                        yield data.parent if data.name == LINKED_DATA else data
