"""The ring files of one node: their state, and the installation of new rings from the coordinator.

An installation writes each ring to a temporary file, records the new set in DIR/etc/rings.next.json, renames the files,
and writes rings.json last. After a crash at any point, each ring file is a complete old or new ring. Both sets are on
record, so neither is mistaken for a manual copy. Running servers reload the files (ring/reload.py).

A file that belongs to neither set was copied there by hand. It is reported, and replaced only by a forced push.
"""

import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from objstore.cluster.state.ring_manifest import (
    FILE_MODE,
    RING_SUFFIX,
    InvalidManifest,
    RingManifest,
    RingSet,
    digest_of,
    is_ring_name,
    parsed_manifest,
    read_manifest,
)
from objstore.cluster.state.ring_manifest import FILE_NAME as MANIFEST
from objstore.cluster.strict_json import Fields
from objstore.core.errors import DomainError
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

_NEXT = "rings.next.json"
_LOCK = "rings.install.lock"
_LOCK_S = 30.0
_RINGS_MAX = 200


class RingsRefused(DomainError):
    """Rings were not installed. The existing files are unchanged."""


class OlderRings(RingsRefused):
    """The received rings are not newer than the installed ones."""


class ForeignRings(RingsRefused):
    """Different rings were copied to this node by hand."""


@dataclass(frozen=True, slots=True)
class RingState:
    """The state of a node's ring files.

    version: The version that was installed last, or 0 before the first installation.
    digests: The SHA-256 of each ring file, or "" for a file that is missing or invalid.
    foreign: The files that no installation wrote.
    """

    version: int
    digests: Mapping[str, str]
    foreign: tuple[str, ...] = ()

    def to_json(self) -> dict[str, Any]:
        """Returns the state as JSON values."""
        return {"version": self.version, "digests": dict(self.digests), "foreign": list(self.foreign)}


def state_of(fields: Fields) -> RingState:
    """Parses the output of to_json() from a peer. Raises BadFields."""
    digests = fields.object("digests")
    found = {}
    for name in digests.names(_RINGS_MAX):
        if is_ring_name(name):
            found[name] = digests.text(name, 64)
    foreign = fields.plain().get("foreign")
    names = tuple(name for name in foreign if name in found) if isinstance(foreign, list) else ()
    return RingState(fields.number("version"), found, names)


class InstalledRings:
    """The ring files in DIR/etc. The methods block on disk I/O. Digests are cached until a file changes."""

    def __init__(self, etc: Path, fs: Fs) -> None:
        self._etc = etc
        self._fs = fs
        self._digests: dict[str, tuple[tuple[int, ...], str]] = {}

    def state(self) -> RingState:
        """Raises OSError."""
        manifest, incoming = self._manifests()
        present = {path.name for path in presence.matching(self._etc, f"*{RING_SUFFIX}") if is_ring_name(path.name)}
        digests = {name: self._digest(name) for name in sorted(present | set(manifest.rings))}
        known = {name: {manifest.rings.get(name), incoming.rings.get(name), ""} for name in digests}
        # Without a manifest nothing was ever installed, so every ring file is the operator's.
        foreign = [name for name, digest in digests.items() if digest not in known[name]]
        return RingState(manifest.version, digests, tuple(foreign))

    def ring_set(self) -> RingSet:
        """Returns the rings that were installed last. Raises RingsRefused if the files differ from them, or OSError."""
        with self._fs.lock(str(self._etc / _LOCK), _LOCK_S):
            manifest, _ = self._manifests()
            files = {name: (digest, (self._etc / name).read_bytes()) for name, digest in manifest.rings.items()}
        for name, (digest, data) in files.items():
            if digest_of(data) != digest:
                raise RingsRefused(f"{self._etc / name} is not the ring that was installed last")
        return RingSet(manifest.version, files)

    def install(self, rings: RingSet, *, is_forced: bool = False) -> bool:
        """Installs rings that ring_pack.unpacked() has validated. Returns False if they were installed already.

        With `is_forced`, they also replace files that were copied by hand. Raises OlderRings or ForeignRings without
        changing any file, or OSError.
        """
        with self._fs.lock(str(self._etc / _LOCK), _LOCK_S):
            state = self.state()
            expected = {name: digest for name, (digest, _) in rings.files.items()}
            is_whole = all(state.digests.get(name) == digest for name, digest in expected.items())
            if rings.version < state.version:
                raise OlderRings(
                    f"rings of version {rings.version} are older than the installed version {state.version}"
                )
            if rings.version == state.version and self._manifests()[0].rings != expected:
                raise OlderRings(f"different rings of version {rings.version} are already installed")
            foreign = [name for name in state.foreign if name in expected and state.digests[name] != expected[name]]
            if foreign and not is_forced:
                raise ForeignRings(
                    f"{', '.join(foreign)} was copied here by hand and is kept; to replace it, run: objstore ring "
                    "push DIR"
                )
            if not (is_whole and rings.version == state.version):
                self._replace(rings)
                return True
            return False

    def rewrite(self, edit: Callable[[str, bytes], bytes]) -> None:
        """Installs an edit of each ring file, given its name and content, under the same version. Raises OSError."""
        with self._fs.lock(str(self._etc / _LOCK), _LOCK_S):
            paths = [path for path in presence.matching(self._etc, f"*{RING_SUFFIX}") if is_ring_name(path.name)]
            edited = {path.name: edit(path.name, path.read_bytes()) for path in paths}
            files = {name: (digest_of(data), data) for name, data in edited.items()}
            self._replace(RingSet(self._manifests()[0].version, files))

    def _replace(self, rings: RingSet) -> None:
        etc, fs = str(self._etc), self._fs
        written: list[tuple[str, str]] = []
        try:
            # 1. Write everything that can fail for lack of space before the first rename.
            for name, (_, data) in rings.files.items():
                written.append((self._write_temporary(name, data), name))
            manifest = rings.manifest().to_bytes()
            fs.replace_file(f"{etc}/{_NEXT}", manifest, FILE_MODE)
            # 2. Rename the files. After a crash here, the next push finds no foreign file and completes the
            #    installation.
            while written:
                temporary, name = written[0]
                fs.rename(temporary, f"{etc}/{name}")
                del written[0]
            fs.sync_directory(etc)
            # 3. Record the new set in the manifest.
            fs.replace_file(f"{etc}/{MANIFEST}", manifest, FILE_MODE)
            fs.unlink(f"{etc}/{_NEXT}")
        finally:
            for temporary, _ in written:
                fs.unlink(temporary)

    def _write_temporary(self, name: str, data: bytes) -> str:
        fd, temporary = self._fs.open_temporary(str(self._etc), prefix=f".{name}.")
        try:
            os.fchmod(fd, FILE_MODE)
            self._fs.write(fd, data)
            self._fs.sync(fd)
        except BaseException:
            self._fs.unlink(temporary)
            raise
        finally:
            os.close(fd)
        return temporary

    def _manifests(self) -> tuple[RingManifest, RingManifest]:
        """Returns the installed and the incoming manifest. A damaged manifest counts as empty, so the next push reports
        the ring files as foreign."""
        try:
            installed = read_manifest(self._etc, self._fs) or RingManifest()
        except InvalidManifest:
            installed = RingManifest()
        try:
            data = self._fs.content(str(self._etc / _NEXT))
            incoming = RingManifest() if data is None else parsed_manifest(data, _NEXT)
        except InvalidManifest:
            incoming = RingManifest()
        return installed, incoming

    def _digest(self, name: str) -> str:
        path = self._etc / name
        try:
            status = path.stat()
            signature = (status.st_mtime_ns, status.st_size, status.st_ino)
            known = self._digests.get(name)
            if known is None or known[0] != signature:
                load(path)
                known = signature, digest_of(path.read_bytes())
                self._digests[name] = known
            return known[1]
        except OSError, RingFileError:
            return ""
