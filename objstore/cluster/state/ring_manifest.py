"""The manifest DIR/etc/rings.json, which records the version and digests of a set of rings.

    {"version": 7, "rings": {"object.ring.gz": "<sha256>"}, "builders": {"object.builder": "<sha256>"},
     "has_more": true, "is_paused": true, "is_moving": true, "replicas": {"object": 3}}

One version counts the changes of all rings. It only increases, and a node never replaces a set with an older one. The
manifest is written last, so the rings that it names exist. The other fields are present only on the coordinator:

builders: The digests of the builders.
has_more: The last change has further steps.
is_paused: Those steps do not follow automatically.
is_moving: A ring lists moving replicas (ring/moves.py).
is_growing: A ring has a wanted partition power (cluster/rebalance/power_growth.py).
frees_space: The last step relieves full drives, and ends before the next begins (cluster/rebalance/full_drives.py).
replicas: The replica counts that the further steps reach, by ring name (cluster/rebalance/replica_growth.py).
steps: How far the last change has come (change_steps.py).
"""

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from objstore.cluster.state.change_steps import ChangeSteps, steps_of
from objstore.core.errors import DomainError
from objstore.runtime.disk.fs import Fs

FILE_NAME = "rings.json"
FILE_MODE = 0o644
RING_SUFFIX = ".ring.gz"
BUILDER_SUFFIX = ".builder"
VERSION_MAX = (1 << 62) - 1
_MAX_BYTES = 1 << 20
_FLAGS = ("has_more", "is_paused", "is_moving", "is_growing", "frees_space")
_RING_NAME = re.compile(r"(account|container|object|object-[1-9][0-9]{0,8})\.ring\.gz")
_BUILDER_NAME = re.compile(r"(account|container|object|object-[1-9][0-9]{0,8})\.builder")
_DIGEST = re.compile(r"[0-9a-f]{64}")


class InvalidManifest(DomainError):
    """A manifest cannot be used. The message is one line with the location and the problem."""


@dataclass(frozen=True, slots=True)
class RingManifest:
    """The content of rings.json. `rings` and `builders` map file names to hexadecimal SHA-256 digests."""

    version: int = 0
    rings: Mapping[str, str] = field(default_factory=dict)
    builders: Mapping[str, str] = field(default_factory=dict)
    has_more: bool = False
    is_paused: bool = False
    is_moving: bool = False
    replicas: Mapping[str, int] = field(default_factory=dict)
    is_growing: bool = False
    frees_space: bool = False
    steps: ChangeSteps = field(default=ChangeSteps(), compare=False)

    @property
    def change(self) -> ChangeSteps | None:
        """The steps of the change that is in progress, or None if there is none."""
        if self.has_more or self.is_moving or self.steps.added_replicas:
            return self.steps
        return ChangeSteps() if self.is_growing else None

    def to_bytes(self) -> bytes:
        value: dict[str, object] = {
            "version": self.version,
            "rings": dict(self.rings),
            "builders": dict(self.builders),
        }
        value |= {name: True for name in _FLAGS if getattr(self, name)}
        value |= {"replicas": dict(self.replicas)} if self.replicas else {}
        value |= (
            {"steps": self.steps._asdict()}
            if self.change and (self.change.step_count or self.change.added_replicas)
            else {}
        )
        return json.dumps(value, indent=1, sort_keys=True).encode() + b"\n"


@dataclass(frozen=True, slots=True)
class RingSet:
    """The complete rings of one version. `files` maps each file name to its hexadecimal SHA-256 and its content."""

    version: int
    files: Mapping[str, tuple[str, bytes]]

    def manifest(self) -> RingManifest:
        """Returns the manifest that a node without builders stores."""
        return RingManifest(self.version, {name: digest for name, (digest, _) in self.files.items()})


def parsed_manifest(data: bytes, where: str) -> RingManifest:
    """Parses a manifest. Raises InvalidManifest with a message that begins with `where`."""
    try:
        value = json.loads(data)
    except ValueError, RecursionError:
        raise InvalidManifest(f"{where}: expected JSON") from None
    if not isinstance(value, dict):
        raise InvalidManifest(f"{where}: expected a JSON object")
    version = value.get("version")
    if type(version) is not int or not 0 <= version <= VERSION_MAX:
        raise InvalidManifest(f"{where}: version is {version!r:.60}: expected 0 or more")
    rings = _digests(value.get("rings"), _RING_NAME, f"{where}: rings")
    builders = _digests(value.get("builders", {}), _BUILDER_NAME, f"{where}: builders")
    replicas = value.get("replicas", {})
    if not isinstance(replicas, dict) or not all(type(count) is int and count > 0 for count in replicas.values()):
        raise InvalidManifest(f"{where}: replicas is {replicas!r:.60}: expected a count for each ring")
    flags = {name: value.get(name) is True for name in _FLAGS}
    return RingManifest(version, rings, builders, replicas=replicas, steps=steps_of(value.get("steps")), **flags)


def read_manifest(etc: Path, fs: Fs) -> RingManifest | None:
    """Reads a directory's manifest, or returns None if there is none. Raises InvalidManifest or OSError."""
    path = etc / FILE_NAME
    data = fs.content(str(path))
    if data is None:
        return None
    if len(data) > _MAX_BYTES:
        raise InvalidManifest(f"{path}: is longer than {_MAX_BYTES} bytes")
    return parsed_manifest(data, str(path))


def is_ring_name(name: str) -> bool:
    """Returns whether this is a valid name for a ring file. No other name is accepted from a peer."""
    return _RING_NAME.fullmatch(name) is not None


def digest_of(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def _digests(value: object, names: re.Pattern[str], where: str) -> dict[str, str]:
    if not isinstance(value, dict):
        raise InvalidManifest(f"{where}: expected a JSON object")
    for name, digest in value.items():
        if names.fullmatch(name) is None:
            raise InvalidManifest(f"{where}: {name!r:.80} is not a valid file name")
        if not isinstance(digest, str) or _DIGEST.fullmatch(digest) is None:
            raise InvalidManifest(f"{where}: {name} is {digest!r:.80}: expected a SHA-256 in hex")
    return value
