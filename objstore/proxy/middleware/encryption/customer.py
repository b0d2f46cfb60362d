"""Objects whose body is encrypted with a customer-provided key (SSE-C). See doc/formats/encryption.md.

Only the body depends on the customer's key. The metadata is encrypted with the root secret alone, so that listings,
conditions, tags and deletions work without the key. The manifest of a multipart object is metadata in this sense.

Versioning has to copy an object when no client has supplied its key. Such a GET returns the ciphertext, and the header
SEALED_BODY tells the following PUT how to store it under the new name. Only replication sends it elsewhere.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from objstore.core.encryption import ENCRYPTION, SEALED_BODY, SSE_C, CustomerKey, ObjectEncryption
from objstore.core.http.headers import environ_key
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.query import parameter

SEALED_BODY_KEY = environ_key(SEALED_BODY)
_MANIFEST = "x-static-large-object"


@dataclass(frozen=True, slots=True)
class SealedBody:
    """A ciphertext that needs a customer's key: the stored body key, the IV, and the MD5 of the ciphertext."""

    key: bytes = field(repr=False)
    iv: bytes
    etag: str

    def dump(self) -> str:
        return f"{self.key.hex()} {self.iv.hex()} {self.etag}"

    @classmethod
    def load(cls, text: str) -> SealedBody:
        key, iv, etag = text.split(" ")
        return cls(bytes.fromhex(key), bytes.fromhex(iv), etag)


def key_for_reading(environ: Environ, headers: Mapping[str, str]) -> CustomerKey | None:
    """Returns the verified key for a client's GET of the object with these headers, or None if it needs none.

    Raises EncryptionRefused.
    """
    encryption = ObjectEncryption.load(headers.get(ENCRYPTION))
    if encryption is None or encryption.mode != SSE_C:
        return None
    if _MANIFEST in headers and parameter(environ, "multipart-manifest") == "get":
        return None
    key: CustomerKey | None = environ.get(keys.READ_KEY)
    encryption.check_key(key)
    return key


def key_for_writing(environ: Environ, encryption: ObjectEncryption) -> CustomerKey | None:
    """Returns the verified key for the body of a PUT, or None if the body needs none. Raises EncryptionRefused."""
    if encryption.mode != SSE_C or environ_key(_MANIFEST) in environ or environ.get("CONTENT_LENGTH") == "0":
        return None
    key: CustomerKey | None = environ.get(keys.WRITE_KEY)
    encryption.check_key(key)
    return key
