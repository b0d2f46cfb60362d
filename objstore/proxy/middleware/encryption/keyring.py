"""The derivation of keys from root secrets and paths, so that no keys have to be stored.

    object key       HMAC-SHA256(root secret, "/account/container/object")
    container key    HMAC-SHA256(root secret, "/account/container"), for the ETags in its listing

The key id in an object's metadata names the secret and the path. Its version determines how the path is written: as a
WSGI string (UTF-8 bytes as code points) in versions 1 and 2, and as text in version 3. The HMAC input is always UTF-8.

Version 1 has a bug that readers must reproduce: if the object name starts with a slash, only that name is used as the
path. See doc/formats/encryption.md.
"""

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from objstore.core.entries import key_of
from objstore.core.names import ClientPath, wsgi_of
from objstore.proxy.middleware.encryption.crypto import mac
from objstore.proxy.middleware.encryption.crypto_meta import CryptoMeta, DecryptionError, KeyId

VERSIONS = ("1", "2", "3")
WRITTEN_VERSION = "2"
"""The version that Swift writes by default, and that every Swift release reads."""
_KEY_ID_CHARACTERS_MAX = 4096
"""A key id is part of a header, which servers limit to 8 KiB. A byte of its path takes up to eight characters."""
_SHORT_PATH_BYTES = 480


@dataclass(frozen=True, slots=True)
class EncryptionKeys:
    """The keys for an object that is being written."""

    object: bytes
    container: bytes
    id: KeyId


class Keyring:
    """The root secrets by id. The secret without an id has the key None. Neither repr() nor errors reveal a secret."""

    __slots__ = ("_secrets", "_active_id", "_version")

    def __init__(
        self, secrets: Mapping[str | None, bytes], active_id: str | None = None, version: str = WRITTEN_VERSION
    ) -> None:
        """active_id: The id of the secret that encrypts new objects. Raises KeyError if there is no such secret."""
        if version not in VERSIONS:
            raise ValueError(f"unknown key id version {version!r}")
        if active_id not in secrets:
            raise KeyError(active_id)  # Fail now instead of at the first PUT.
        self._secrets = dict(secrets)
        self._active_id = active_id
        self._version = version

    def has_secret(self, secret_id: str) -> bool:
        return secret_id in self._secrets

    def for_writing(self, path: ClientPath, secret_id: str | None = None) -> EncryptionKeys:
        """Returns the keys for writing the object at `path`. Without a secret_id, the active secret is used."""
        secret_id = secret_id or self._active_id
        account, container, obj = _names(path)
        secret = self._secrets[secret_id]
        full = _key_path(f"/{account}/{container}/{obj}")
        # The bug of version 1 is reproduced for reads, but never for writes.
        version = "2" if self._version == "1" and obj.startswith("/") else self._version
        return EncryptionKeys(
            mac(secret, full.encode()),
            mac(secret, f"/{account}/{container}".encode()),
            KeyId(version, full if version == "3" else wsgi_of(full), secret_id),
        )

    def object_key(self, key_id: KeyId) -> bytes:
        """Returns the object key for a key id. Raises DecryptionError if the secret or the version is unknown."""
        return mac(self._secret(key_id), _path_bytes(key_id))

    def container_key(self, key_id: KeyId, account: str, container: str) -> bytes:
        """Returns the key of a container under the secret that `key_id` names. Raises DecryptionError."""
        return mac(self._secret(key_id), f"/{account}/{container}".encode())

    def object_keys(self, path: ClientPath) -> Iterable[bytes]:
        """Returns every key that an object of this name might use, whichever secret was active when it was written."""
        account, container, obj = _names(path)
        full = f"/{account}/{container}/{obj}"
        names = list(dict.fromkeys((full, _key_path(full))))
        if obj.startswith("/"):
            names.append(obj)
        return [mac(secret, name.encode()) for secret in self._secrets.values() for name in names]

    def _secret(self, key_id: KeyId) -> bytes:
        if key_id.version not in VERSIONS:
            raise DecryptionError(f"the key id has version {key_id.version[:16]!r}, expected one of 1, 2, 3")
        secret = self._secrets.get(key_id.secret_id)
        if secret is None:
            name = "without an id" if key_id.secret_id is None else f"{key_id.secret_id[:64]!r}"
            raise DecryptionError(f"the root secret {name} is not configured; restore it in the keymaster's settings")
        return secret


def _key_path(full: str) -> str:
    """Returns the path from which a new object's key is derived: its own, or a digest if that is too long to store."""
    data = full.encode()
    if len(data) <= _SHORT_PATH_BYTES:
        return full
    is_storable = len(CryptoMeta(key_id=KeyId(WRITTEN_VERSION, wsgi_of(full))).dump()) <= _KEY_ID_CHARACTERS_MAX
    return full if is_storable else f"/.long/sha256/{hashlib.sha256(data).hexdigest()}"


def _path_bytes(key_id: KeyId) -> bytes:
    """Returns the path from which an object key was derived, as bytes."""
    path = key_id.path
    if key_id.version != "3" and not path.isascii():
        # On Python 2, version 1 wrote the path as text. A path that forms valid UTF-8 is almost surely a WSGI string.
        try:
            data = path.encode("latin-1")
            data.decode()
        except UnicodeError:
            data = _utf8(path)
    else:
        data = _utf8(path)
    if key_id.version == "1":
        parts = data.split(b"/", 3)
        if len(parts) == 4 and parts[3].startswith(b"/"):
            return parts[3]
    return data


def _utf8(path: str) -> bytes:
    try:
        return path.encode()
    except UnicodeEncodeError:
        raise DecryptionError("the path of a key id is not text") from None


def _names(path: ClientPath) -> tuple[str, str, str]:
    assert path.account is not None and path.container is not None and path.obj is not None
    return path.account, path.container, key_of(path.obj)  # The id of an entry is chosen after its encryption.
