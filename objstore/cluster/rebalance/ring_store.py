"""The coordinator's builder and ring files, and atomic changes to several of them.

    DIR/etc/*.builder, *.ring.gz   the same files that objstore-ring-builder writes
    DIR/etc/rings.json             their version and digests (cluster/state/ring_manifest.py)
    DIR/etc/.rings.next/           an uncommitted change, which the next access discards
    DIR/etc/.rings.pending/        a committed change, whose files are moved into place, rings.json last

Renaming .rings.next to .rings.pending commits a change. A crash before the rename changes nothing, and recovery from a
later crash moves the remaining files. All rings of a change therefore change together, and an installed ring matches
the builder beside it. coordinator.py calls this module under its lock.
"""

import os
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from pathlib import Path

from objstore.cluster.etc_checksums import require_intact
from objstore.cluster.state.ring_manifest import (
    BUILDER_SUFFIX,
    FILE_MODE,
    FILE_NAME,
    RING_SUFFIX,
    RingManifest,
    RingSet,
    digest_of,
    is_ring_name,
    read_manifest,
)
from objstore.ring.builder.file import load_builder, save_builder
from objstore.ring.builder.state import TWO_BYTE_IDS, RingBuilder
from objstore.ring.formats.ring_file import RingFileError, load, written
from objstore.ring.model import Device, Move, Ring
from objstore.ring.moves import moves_between
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

_NEXT = ".rings.next"
_PENDING = ".rings.pending"
_BACKUPS = "backups"


class RingStore:
    """The rings and builders of a directory, by name: account, container, object, object-1 and so on."""

    def __init__(self, etc: Path, fs: Fs) -> None:
        self.etc = etc
        self._fs = fs

    # Reading

    def builder_path(self, name: str) -> Path:
        return self.etc / f"{name}{BUILDER_SUFFIX}"

    def ring_path(self, name: str) -> Path:
        return self.etc / f"{name}{RING_SUFFIX}"

    def ring_names(self) -> list[str]:
        return self._names(RING_SUFFIX)

    def builder_names(self) -> list[str]:
        return self._names(BUILDER_SUFFIX)

    def builder(self, name: str) -> RingBuilder:
        """Raises BuilderFileError."""
        require_intact(self.builder_path(name))
        return load_builder(self.builder_path(name))

    def ring(self, name: str) -> Ring:
        """Raises RingFileError."""
        return load(self.ring_path(name))

    def moves(self, name: str) -> Mapping[int, Move]:
        """Returns the moving replicas of a ring, or none if the ring cannot be read."""
        ring = self._usable_ring(name)
        return {} if ring is None else ring.moves

    def _usable_ring(self, name: str) -> Ring | None:
        try:
            return self.ring(name)
        except RingFileError:
            return None

    def signatures(self) -> tuple[object, ...]:
        """Returns a value that changes whenever one of the files changes."""
        names = [
            FILE_NAME,
            *(name + suffix for suffix in (RING_SUFFIX, BUILDER_SUFFIX) for name in self._names(suffix)),
        ]
        return tuple((name, _signature(self.etc / name)) for name in names)

    def ring_set(self, manifest: RingManifest) -> RingSet:
        """Reads the rings of a manifest, which must be installed."""
        files = {name: (digest, (self.etc / name).read_bytes()) for name, digest in manifest.rings.items()}
        return RingSet(manifest.version, files)

    def foreign_names(self, manifest: RingManifest) -> list[str]:
        """Returns the rings that neither match the manifest nor could have been written by the builder beside them."""
        known, digests = manifest.rings, self._digests(RING_SUFFIX)
        return [
            name for name in self.ring_names() if not (self._is_known(name, known, digests) or self.is_of_builder(name))
        ]

    def is_of_builder(self, name: str) -> bool:
        """Returns whether a ring has the same partition table as the builder beside it.

        The builder's devices may have changed since, but at least one must match, because a ring of other servers can
        have the same table. Raises RingFileError or BuilderFileError.
        """
        if not presence.exists(self.builder_path(name)):
            return False
        ring, builder = self.ring(name), self.builder(name)
        is_newer = ring.version is not None and ring.version > builder.version
        is_same_table = builder.rows is not None and list(ring.rows) == builder.rows
        return not is_newer and is_same_table and bool(_places(ring.devices) & _places(builder.devices))

    def _is_known(self, name: str, known: Mapping[str, str], digests: Mapping[str, str]) -> bool:
        file = f"{name}{RING_SUFFIX}"
        return presence.exists(self.builder_path(name)) and known.get(file) == digests[file]

    def _names(self, suffix: str) -> list[str]:
        names = sorted(path.name.removesuffix(suffix) for path in presence.matching(self.etc, f"*{suffix}"))
        return [name for name in names if is_ring_name(name + RING_SUFFIX)]

    def _digests(self, suffix: str) -> dict[str, str]:
        return {name + suffix: digest_of((self.etc / (name + suffix)).read_bytes()) for name in self._names(suffix)}

    # Writing

    def taken_over(self) -> RingManifest:
        """Returns the manifest, after adopting any manual changes to the files under the next version.

        A missing ring is written from its builder. A foreign ring is neither adopted nor changed.
        """
        found = read_manifest(self.etc, self._fs)
        known = found or RingManifest()
        foreign = {f"{name}{RING_SUFFIX}" for name in self.foreign_names(known)}
        missing = self._without_ring()
        rings = {
            name: known.rings.get(name, "") if name in foreign else digest for name, digest in self._ring_digests()
        }
        present = replace(
            known,
            rings={name: digest for name, digest in rings.items() if digest},
            builders=self._digests(BUILDER_SUFFIX),
        )
        if found is not None and not missing and present == known:
            if not found.is_moving and any(self.moves(name) for name in self.ring_names()):
                # The manifest lacks the flag, because it came from a handover or from a coordinator of an earlier
                # release.
                found = replace(found, is_moving=True)
                self.mark(found)
            return found
        return self.install(missing, replace(present, replicas={}))

    def install(
        self,
        builders: Mapping[str, RingBuilder],
        manifest: RingManifest,
        *,
        has_more: bool = False,
        arrived: Collection[str] = (),
    ) -> RingManifest:
        """Atomically writes builders, their rings and the next manifest, and returns that manifest.

        Each ring lists the replicas that it moves and those that were still moving.

        has_more: Whether the change has further steps.
        arrived: The names of the rings whose earlier moves are complete. These rings need no builder.
        """
        draft = self.etc / _NEXT
        self._remove(draft)
        self._fs.make_directories(str(draft))
        is_moving = is_growing = has_lost_drive = False
        added = 0
        for name in sorted({*builders, *self.ring_names()}):
            ring = before = self._usable_ring(name)
            if name in builders:
                save_builder(builders[name], draft / f"{name}{BUILDER_SUFFIX}", self._fs)
                ring = builders[name].to_ring()
            if ring is None:
                continue
            if before is not None:
                added = max(added, len(ring.primaries(0)) - len(before.primaries(0)))
                has_lost_drive = has_lost_drive or _lacks_data_of(before, ring)
                ring = ring.with_moves(moves_between(before, ring, {} if name in arrived else before.moves))
            if name in builders or (before is not None and ring.moves != before.moves):
                self._write(draft, name, ring)
            is_moving = is_moving or bool(ring.moves)
            is_growing = is_growing or ring.wanted_part_power is not None
        digests = {path.name: digest_of(path.read_bytes()) for path in draft.iterdir()}
        rings = {name: digest for name, digest in digests.items() if is_ring_name(name)}
        made = {name: digest for name, digest in digests.items() if name not in rings}
        unfilled = 0 if arrived else manifest.steps.added_replicas
        new = replace(
            manifest,
            steps=manifest.steps._replace(added_replicas=0 if has_lost_drive else unfilled + added),
            version=manifest.version + 1,
            rings={**manifest.rings, **rings},
            builders={**manifest.builders, **made},
            has_more=has_more,
            is_moving=is_moving,
            is_growing=is_growing,
        )
        self._fs.replace_file(str(draft / FILE_NAME), new.to_bytes(), FILE_MODE)
        # This rename commits the change.
        self._fs.rename(str(draft), str(self.etc / _PENDING))
        self._move_into_place()
        return new

    def mark(self, manifest: RingManifest) -> None:
        """Rewrites the manifest with different flags. It must describe the same files as the previous one."""
        self._fs.replace_file(str(self.etc / FILE_NAME), manifest.to_bytes(), FILE_MODE)

    @property
    def is_interrupted(self) -> bool:
        """Whether a change has been committed but not yet moved into place."""
        return presence.is_dir(self.etc / _PENDING)

    def recover(self) -> None:
        """Completes or discards a change that a crash interrupted. Call this before reading anything else."""
        if self.is_interrupted:
            self._move_into_place()
        self._remove(self.etc / _NEXT)

    def rebuilt(self, builders: Mapping[str, RingBuilder], now_s: int) -> RingManifest:
        """Installs builders that were recreated from the current rings.

        The builders that they replace are first copied to backups/<unix time>.<name>.
        """
        known = read_manifest(self.etc, self._fs) or RingManifest()
        for name in builders:
            if presence.exists(self.builder_path(name)):
                copy = self.etc / _BACKUPS / f"{now_s}.{name}{BUILDER_SUFFIX}"
                self._fs.make_directories(str(copy.parent))
                self._fs.replace_file(str(copy), self.builder_path(name).read_bytes())
        present = replace(known, rings=dict(self._ring_digests()), builders=self._digests(BUILDER_SUFFIX), replicas={})
        return self.install(builders, present)

    def _ring_digests(self) -> list[tuple[str, str]]:
        return list(self._digests(RING_SUFFIX).items())

    def _without_ring(self) -> dict[str, RingBuilder]:
        """Returns the builders that have been rebalanced but have no ring file."""
        names = [name for name in self.builder_names() if not presence.exists(self.ring_path(name))]
        return {name: builder for name in names if (builder := self.builder(name)).rows is not None}

    def _write(self, directory: Path, name: str, ring: Ring) -> None:
        path = directory / f"{name}{RING_SUFFIX}"
        self._fs.replace_file(str(path), ring_bytes(ring, path.name), FILE_MODE)

    def _move_into_place(self) -> None:
        # Make the commit durable before the first installed file is replaced.
        self._fs.sync_directory(str(self.etc))
        pending = self.etc / _PENDING
        for name in sorted(os.listdir(pending), key=_order):
            if name == FILE_NAME:
                # The files must be durably in place before the manifest names them.
                self._fs.sync_directory(str(self.etc))
            self._fs.rename(str(pending / name), str(self.etc / name))
        self._fs.sync_directory(str(self.etc))
        # A power cut during a rename can leave second links to the installed files, which are removed here too.
        self._remove(pending)

    def _remove(self, directory: Path) -> None:
        if presence.is_dir(directory):
            for name in os.listdir(directory):
                self._fs.unlink(str(directory / name))
            self._fs.remove_directory(str(directory))


def ring_bytes(ring: Ring, file_name: str) -> bytes:
    """Returns a ring's file in the oldest format that can hold it."""
    format_version, id_bytes = (1, 2) if len(ring.devices) <= TWO_BYTE_IDS else (2, 4)
    return written(ring, file_name, format_version, id_bytes=id_bytes)


def _places(devices: Iterable[Device | None]) -> set[tuple[int, str, int, str]]:
    return {(device.id, device.ip, device.port, device.device) for device in devices if device is not None}


def _order(name: str) -> tuple[int, str]:
    """Sorts builders before the rings that are made from them, and the manifest last."""
    return (0 if name.endswith(BUILDER_SUFFIX) else 2 if name == FILE_NAME else 1), name


def _signature(path: Path) -> tuple[int, ...] | None:
    try:
        status = os.stat(path)
    except FileNotFoundError:
        return None
    return status.st_mtime_ns, status.st_size, status.st_ino


def _lacks_data_of(before: Ring, after: Ring) -> bool:
    """Returns whether a drive that had partitions has been removed."""
    kept = {device.id for device in after.devices if device is not None}
    removed = {device.id for device in before.devices if device is not None} - kept
    return bool(removed) and not all(map(removed.isdisjoint, before.rows))
