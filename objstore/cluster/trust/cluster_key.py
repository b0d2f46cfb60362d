"""The cluster key, which signs agents' requests and admits connections to storage servers, and its rotation.

DIR/etc/cluster.key (mode 0600) has one of these forms:

    <64 hex>                                       the cluster's original key, of 256 bits
    <64 hex> LF generation 2 announced <64 hex>    the first key signs; the second will replace it
    <64 hex> LF generation 2 replaced <64 hex>     the first key signs; the second is the old key, still accepted
    <64 hex> LF generation 2 settled               the old key has been discarded

A rotation passes through the phases in this order, and a node enters a phase only after all running nodes have
confirmed the previous one (cluster/agent/key_rotation.py). Any two of them therefore accept each other's signatures
throughout. States are ordered by (generation, phase).
"""

import json
import re
import secrets
import threading
from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from pathlib import Path

from objstore.cluster.trust.rsync_access import update_secrets
from objstore.core.errors import DomainError
from objstore.core.text_files import TextEncodingError, decoded
from objstore.runtime.disk.fs import Fs

KEY_FILE = "cluster.key"
KEY_BYTES = 32
TEXT_MAX = 256
"""Maximum length of the file in characters."""
_MODE = 0o600
_FORM = re.compile(
    r"([0-9a-f]{64})(?:\ngeneration ([1-9][0-9]{0,8}) (?:(settled)|(announced|replaced) ([0-9a-f]{64})))?\Z"
)


class KeyFileError(DomainError):
    """The cluster key cannot be used. The message never contains the key."""


class KeyRefused(DomainError):
    """A new key was not adopted."""


class RotationPhase(IntEnum):
    ANNOUNCED = 1
    REPLACED = 2
    SETTLED = 3


KeyVersion = tuple[int, int]
"""The (generation, phase) of a key. A later state compares greater."""
OLDEST: KeyVersion = (0, RotationPhase.SETTLED)


@dataclass(frozen=True, slots=True)
class ClusterKey:
    """The key that signs, and in `other` a second key that is accepted in every phase except SETTLED."""

    signing: bytes = field(repr=False)
    generation: int = 0
    phase: RotationPhase = RotationPhase.SETTLED
    other: bytes | None = field(default=None, repr=False)

    @property
    def version(self) -> KeyVersion:
        return self.generation, self.phase

    @property
    def accepted(self) -> tuple[bytes, ...]:
        return (self.signing,) if self.other is None else (self.signing, self.other)

    def announcing(self, key: bytes, generation: int) -> ClusterKey:
        """Returns the first state of a rotation to a new key."""
        assert self.phase is RotationPhase.SETTLED and generation > self.generation
        return ClusterKey(self.signing, generation, RotationPhase.ANNOUNCED, key)

    def following(self) -> ClusterKey:
        """Returns the state that follows once every member has confirmed this one."""
        if self.phase is RotationPhase.ANNOUNCED:
            assert self.other is not None
            return ClusterKey(self.other, self.generation, RotationPhase.REPLACED, self.signing)
        return ClusterKey(self.signing, self.generation)

    def text(self) -> str:
        """Returns the content of the key file, without the final newline."""
        if self.version == OLDEST:
            return self.signing.hex()
        other = f" {self.other.hex()}" if self.other is not None else ""
        return f"{self.signing.hex()}\ngeneration {self.generation} {self.phase.name.lower()}{other}"


def parse(text: str, where: str) -> ClusterKey:
    """Parses the output of text(). Raises KeyFileError with a message that begins with `where`."""
    matched = _FORM.match(text.strip())
    if matched is None:
        raise KeyFileError(f"{where}: expected {2 * KEY_BYTES} hexadecimal digits; copy it from another node")
    signing, generation, _, phase, other = matched.groups()
    return ClusterKey(
        bytes.fromhex(signing),
        int(generation or 0),
        RotationPhase[phase.upper()] if phase else RotationPhase.SETTLED,
        bytes.fromhex(other) if other else None,
    )


def key_body(key: ClusterKey, term: int) -> bytes:
    """Returns the request body with which the coordinator of a term distributes a key."""
    return json.dumps({"term": term, "key": key.text()}).encode()


def new_key() -> bytes:
    return secrets.token_bytes(KEY_BYTES)


class ClusterKeyStore:
    """The cluster key of a directory, shared by the threads of one process. The constructor raises KeyFileError."""

    def __init__(self, etc: Path, fs: Fs) -> None:
        self._path = etc / KEY_FILE
        self._fs = fs
        self._lock = threading.Lock()
        try:
            self._current = parse(decoded(self._path.read_bytes()), str(self._path))
        except OSError as error:
            raise KeyFileError(f"{self._path}: cannot be read ({error.strerror})") from None
        except TextEncodingError as error:
            raise KeyFileError(f"{self._path}: {error}, or copy it from another node") from None

    @property
    def current(self) -> ClusterKey:
        return self._current

    def signing(self) -> bytes:
        return self._current.signing

    def accepted(self) -> Sequence[bytes]:
        return self._current.accepted

    def adopt(self, new: ClusterKey, *, may_skip: bool = False) -> bool:
        """Durably stores a later state of the key. Returns False if the state is not newer.

        may_skip: The state need not share a key with the current one, because a pinned member has sent it.
        Raises KeyRefused or OSError.
        """
        with self._lock:
            if new.version <= self._current.version:
                return False
            if not may_skip and set(new.accepted).isdisjoint(self._current.accepted):
                raise KeyRefused(
                    f"a key of generation {new.generation} is refused, because it does not continue the local key of "
                    f"generation {self._current.generation}; copy {self._path} from another node"
                )
            self._fs.replace_file(str(self._path), f"{new.text()}\n".encode(), _MODE)
            self._current = new
            update_secrets(self._path.parent, new.accepted, self._fs)
            return True
