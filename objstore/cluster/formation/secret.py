"""The key that peers derive from their shared secret, and the proofs with which they show that they have it.

A proof is an HMAC over the fingerprint of the server's certificate and a message. It travels inside TLS, so an observer
sees nothing. An impostor that answers at a peer's address receives a proof for its own certificate, which no real peer
accepts. It can test guesses against that proof, but each guess costs a run of scrypt.

DIR/etc/peers.key (mode 0600) holds the derived key for the agent. The secret itself is never stored.
DIR/etc/peers.derived exists if the secret was derived from the root keys. Such a key seals nothing.
"""

import hashlib
import hmac
from dataclasses import dataclass, field
from pathlib import Path

from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

FILE_NAME = "peers.key"
_DERIVED_FILE = "peers.derived"
SECRET_CHARACTERS_MIN = 16
_SALT = b"objstore peers 1"
_COST, _BLOCK_SIZE, _PARALLELISM = 1 << 15, 8, 3
"""The parameters of scrypt. A run needs 32 MiB."""
_KEY_BYTES = 32


@dataclass(frozen=True, slots=True)
class PeerKey:
    key: bytes = field(repr=False)

    @classmethod
    def derive(cls, secret: str) -> PeerKey:
        material = secret.encode("utf-8", "surrogateescape")
        return cls(
            hashlib.scrypt(
                material, salt=_SALT, n=_COST, r=_BLOCK_SIZE, p=_PARALLELISM, maxmem=64 << 20, dklen=_KEY_BYTES
            )
        )

    def request_proof(self, fingerprint: str, body: bytes) -> str:
        """Returns the proof of a request to the server whose certificate has this fingerprint."""
        return self._mac(f"request\n{fingerprint}\n", body)

    def response_proof(self, request_proof: str, body: bytes) -> str:
        """Returns the proof of the response to one request."""
        return self._mac(f"response\n{request_proof}\n", body)

    def _mac(self, head: str, body: bytes) -> str:
        return hmac.new(self.key, head.encode() + body, hashlib.sha256).hexdigest()


def is_same_proof(expected: str, presented: str) -> bool:
    return hmac.compare_digest(expected.encode(), presented.encode("utf-8", "replace"))


def read_key(etc: Path) -> PeerKey | None:
    """Returns the stored key, or None if there is no valid one. Raises OSError."""
    try:
        key = bytes.fromhex((etc / FILE_NAME).read_text(encoding="ascii"))
    except FileNotFoundError, ValueError:
        return None
    return PeerKey(key) if len(key) == _KEY_BYTES else None


def store_key(etc: Path, key: PeerKey, fs: Fs) -> None:
    """Writes the key unless it is stored already. Raises OSError."""
    if read_key(etc) != key:
        fs.replace_file(str(etc / FILE_NAME), f"{key.key.hex()}\n".encode(), 0o600)


def is_from_root_keys(etc: Path) -> bool:
    """Raises OSError."""
    return presence.exists(etc / _DERIVED_FILE)


def record_origin(etc: Path, fs: Fs, *, is_from_root_keys: bool) -> None:
    """Records where the stored key has come from, if there is one. Raises OSError."""
    path = etc / _DERIVED_FILE
    if not is_from_root_keys:
        fs.unlink(str(path))
    elif read_key(etc) is not None and not presence.exists(path):
        fs.replace_file(str(path), b"")
