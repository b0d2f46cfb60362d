"""The sealed copy of a directory's configuration, which doc/formats/configuration.md describes.

    objstore-configuration 1 <SHA-256 of the rest>\\n
    <header: one line of JSON>\\n
    <nonce><AES-256-GCM of the content>

Each copy has a random data key, which the header holds once for each secret that may open it. The checksum tells a
damaged copy from a wrong secret. The header is authenticated with the content, so it is untrusted until unseal()
returns. It sets no parameter of a key derivation, so that a forged one cannot demand memory or time.
"""

import hashlib
import hmac
import json
import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass, field
from functools import lru_cache
from pathlib import Path
from typing import Literal

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.keywrap import InvalidUnwrap, aes_key_unwrap, aes_key_wrap

from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.errors import DomainError
from objstore.ring.identity.drive_label import COPY_PATH
from objstore.runtime.disk import presence

BYTES_MAX = 256 << 20
_MAGIC, _VERSION = b"objstore-configuration", b"1"
_HEADER_BYTES_MAX = 4096
_KEY_BYTES, _WRAPPED_BYTES, _NONCE_BYTES = 32, 40, 12
_COST, _BLOCK_SIZE, _PARALLELISM = 1 << 15, 8, 3
"""The parameters of scrypt. A run needs 32 MiB."""

SecretKind = Literal["recovery", "kms", "peers", "owner", "chosen-owner"]


class UnusableCopy(DomainError):
    """A copy is damaged, or has the format of a later release. The message completes "the copy …"."""


class LaterFormat(UnusableCopy):
    """A later release has written the copy."""


@dataclass(frozen=True, slots=True)
class SealingSecret:
    """A secret that opens a copy.

    recovery: The recovery key.
    kms: The key that is derived from MINIO_KMS_SECRET_KEY.
    peers: The key that scrypt has derived from the cluster secret.
    owner: The owner's generated secret key.
    chosen-owner: The root password, which opens only the copies of release 0.6. It may be weak, so it is stretched.
    """

    kind: SecretKind
    value: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class CopyHeader:
    """The part of a copy that can be read without a secret.

    cluster: The cluster ID, as in drive labels.
    node, certificate: The member's id and fingerprint, or "" in a single-machine cluster. A node that has rejoined with
    a new directory has the same id and another certificate.
    generation: Orders the copies of one directory.
    digest: A keyed digest of the content, by which a node recognizes an up-to-date copy without opening it.
    """

    cluster: str
    node: str
    certificate: str
    generation: int
    digest: str


@dataclass(frozen=True, slots=True)
class SealedCopy:
    """A copy whose checksum is right. `keys` has the wrapped data key for each kind of secret."""

    header: CopyHeader
    keys: dict[str, bytes]
    header_line: bytes
    body: bytes = field(repr=False)

    def unseal(self, secrets: Iterable[SealingSecret]) -> bytes | None:
        """Returns the content, or None if none of the secrets opens the copy. Raises UnusableCopy."""
        for key in self._data_keys(secrets):
            try:
                return AESGCM(key).decrypt(self.body[:_NONCE_BYTES], self.body[_NONCE_BYTES:], self.header_line)
            except InvalidTag, ValueError:
                raise UnusableCopy("has been altered") from None
        return None

    def _data_keys(self, secrets: Iterable[SealingSecret]) -> Iterator[bytes]:
        for secret in secrets:
            if secret.kind in self.keys:
                try:
                    yield aes_key_unwrap(_wrapping_key(secret, self.header.cluster), self.keys[secret.kind])
                except InvalidUnwrap:
                    continue


def seal(header: CopyHeader, content: bytes, secrets: Sequence[SealingSecret]) -> bytes:
    """Returns the bytes of a copy that each of the secrets opens."""
    key, nonce = os.urandom(_KEY_BYTES), os.urandom(_NONCE_BYTES)
    keys = {secret.kind: aes_key_wrap(_wrapping_key(secret, header.cluster), key).hex() for secret in secrets}
    line = json.dumps({**asdict(header), "keys": keys}).encode()
    rest = b"%s\n%s%s" % (line, nonce, AESGCM(key).encrypt(nonce, content, line))
    return b"%s %s %s\n%s" % (_MAGIC, _VERSION, hashlib.sha256(rest).hexdigest().encode(), rest)


def parse_copy(data: bytes) -> SealedCopy:
    """Raises UnusableCopy."""
    first, _, rest = data.partition(b"\n")
    magic, version, checksum, *_ = [*first[:_HEADER_BYTES_MAX].split(b" "), b"", b""]
    is_intact = magic == _MAGIC and checksum == hashlib.sha256(rest).hexdigest().encode()
    if not is_intact:
        raise UnusableCopy("is damaged")
    if version != _VERSION:
        raise LaterFormat("was written by a later release")
    line, _, body = rest.partition(b"\n")
    try:
        fields = Fields.parse(line[:_HEADER_BYTES_MAX], "header")
        header = CopyHeader(
            fields.text("cluster", 64),
            fields.text("node", 64),
            fields.text("certificate", 64),
            fields.number("generation"),
            fields.hexadecimal("digest", 32),
        )
        keys = fields.object("keys")
        wrapped = {kind: bytes.fromhex(keys.hexadecimal(kind, _WRAPPED_BYTES)) for kind in keys.names(16)}
    except BadFields:
        raise UnusableCopy("is damaged") from None
    return SealedCopy(header, wrapped, line, body)


def read_copy(drive: Path) -> SealedCopy | None:
    """Returns the copy on a drive, or None if it has none. Raises UnusableCopy or OSError."""
    if not presence.is_file(drive / COPY_PATH):
        return None
    with open(drive / COPY_PATH, "rb") as file:
        return parse_copy(file.read(min(os.fstat(file.fileno()).st_size, BYTES_MAX)))


@lru_cache(maxsize=8)
def _wrapping_key(secret: SealingSecret, cluster: str) -> bytes:
    salt = f"objstore configuration 1 {secret.kind} {cluster}".encode()
    if secret.kind != "chosen-owner":
        return hmac.digest(secret.value, salt, "sha256")
    return hashlib.scrypt(
        secret.value, salt=salt, n=_COST, r=_BLOCK_SIZE, p=_PARALLELISM, maxmem=64 << 20, dklen=_KEY_BYTES
    )
