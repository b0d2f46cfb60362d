"""How an object or a bucket asks for server-side encryption. The module is pure. See doc/formats/encryption.md.

The header ENCRYPTION carries an ObjectEncryption in both directions. In a PUT or POST it is a request to the encryption
filter, and in a response it is that filter's report of how the object is stored. Clients can neither send nor see it.
"""

import hashlib
import hmac
import re
from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from objstore.core.errors import BadRequest
from objstore.core.http.headers import environ_key
from objstore.core.row_etag import joined, split

ENCRYPTION = "x-object-sysmeta-objstore-encryption"
ENCRYPTION_KEY = environ_key(ENCRYPTION)
SEALED_BODY = "X-Object-Sysmeta-Objstore-Sealed-Body"
"""Describes the ciphertext of an SSE-C object in an exact copy (proxy/middleware/encryption/customer.py)."""
BUCKET_SYSMETA = "objstore-encryption"
"""The item of a container's system metadata that holds its BucketEncryption."""
BUCKET_KEY = environ_key(f"x-container-sysmeta-{BUCKET_SYSMETA}")
TAKES_DEFAULT = "objstore.takes_default_encryption"
"""The environ key of an exact copy that gets its container's default encryption if its original has none."""
ENCRYPTS_ALL = "x-backend-encrypts-all"
"""Present if the proxy encrypts every object: in the response to an S3 HEAD of a bucket, and in that to the object
layer's read of an unencrypted object."""
CHECK_ENCRYPTION = "x-objstore-check-encryption"
"""A header of an account's HEAD, with a mode and optionally a space and a key id. The response's header of this name
has an error code and a reason if such a write would be refused, and otherwise the value of the setting `encrypt`."""

SSE_S3, SSE_KMS, SSE_C = "AES256", "aws:kms", "SSE-C"
DEFAULT_KMS_KEY = "alias/aws/s3"
"""AWS's name for the key of a request that names none. It stands for the active root secret."""
CUSTOMER_KEY_BYTES = 32
is_key_id = re.compile(r"[A-Za-z0-9_.:/-]{1,200}").fullmatch
_QUALIFIERS = re.compile(r"(?:arn:[^:]*:kms:(?:[^:]*:[^:]*:)?)?(?:key/|alias/)?")


class EncryptionProblem(Enum):
    """Why the encryption filter refuses a request. The values are S3's error codes."""

    INVALID = "InvalidArgument"
    UNKNOWN_KEY = "KMS.NotFoundException"
    KEY_MISSING = "InvalidRequest"
    KEY_WRONG = "AccessDenied"
    DISABLED = "NotImplemented"


class EncryptionRefused(BadRequest):
    """The requested encryption or decryption is impossible. The message never contains a key."""

    def __init__(self, problem: EncryptionProblem, reason: str) -> None:
        super().__init__(reason)
        self.problem = problem


@dataclass(frozen=True, slots=True)
class CustomerKey:
    """The key that an SSE-C client sends with a request. It is never stored, and repr() does not show it."""

    secret: bytes = field(repr=False)

    @property
    def md5(self) -> str:
        """The digest that S3 repeats in responses, in base64."""
        return b64encode(hashlib.md5(self.secret, usedforsecurity=False).digest()).decode()

    def verifier(self, salt: str) -> str:
        """Returns the value by which this key is recognized later."""
        return hmac.digest(self.secret, b"objstore SSE-C verifier " + salt.encode(), hashlib.sha256).hex()


@dataclass(frozen=True, slots=True)
class ObjectEncryption:
    """The encryption of one object.

    mode: SSE_S3, SSE_KMS or SSE_C. The filter refuses any other value.
    key: For SSE_KMS, the key's id as the client wrote it.
    salt, verifier: For SSE_C, the values that recognize the customer's key.
    context: For SSE_KMS, the encryption context in base64, as the client wrote it.
    """

    mode: str
    key: str = ""
    salt: str = ""
    verifier: str = ""
    context: str = ""

    @classmethod
    def load(cls, text: str | None) -> ObjectEncryption | None:
        if not text:
            return None
        mode, parameters = split(text)
        return cls(mode, *(parameters.get(name, "") for name in ("key", "salt", "verifier", "context")))

    def dump(self) -> str:
        parameters = {"key": self.key, "salt": self.salt, "verifier": self.verifier, "context": self.context}
        return joined(self.mode, {name: value for name, value in parameters.items() if value})

    @property
    def secret_id(self) -> str | None:
        """The id of the root secret that `key` names, or None for the active one. An ARN or alias ends with the id."""
        name = key_name(self.key)
        return None if not self.key or name == "aws/s3" else name

    def check_key(self, key: CustomerKey | None) -> None:
        """Raises EncryptionRefused if the object needs a customer's key and `key` is not that key."""
        if self.mode != SSE_C:
            return
        if key is None:
            why = "This object is encrypted with a customer-provided key (SSE-C). Send that key in an S3 request."
            raise EncryptionRefused(EncryptionProblem.KEY_MISSING, why)
        if not hmac.compare_digest(key.verifier(self.salt).encode(), self.verifier.encode()):
            why = "The customer-provided key is not the one with which this object was encrypted."
            raise EncryptionRefused(EncryptionProblem.KEY_WRONG, why)


def key_name(key_id: str) -> str:
    """Returns a key id without the prefix that makes it an ARN or an alias."""
    return _QUALIFIERS.sub("", key_id, count=1)


def needs_customer_key(headers: Mapping[str, str]) -> bool:
    """Returns whether a response, with lower-case header names, is for an SSE-C object."""
    return headers.get(ENCRYPTION, "").startswith(SSE_C)


def uses_kms(headers: Mapping[str, str]) -> bool:
    """Returns whether a response, with lower-case header names, is for an SSE-KMS object."""
    return headers.get(ENCRYPTION, "").startswith(SSE_KMS)


@dataclass(frozen=True, slots=True)
class BucketEncryption:
    """A bucket's encryption configuration.

    default: The encryption of objects whose request states none.
    has_bucket_key: S3's BucketKeyEnabled. It is only reported, because no request ever calls a key manager.
    blocked: S3's BlockedEncryptionTypes, which is SSE_C, NONE, or "" if it was not stated.
    """

    default: ObjectEncryption | None = None
    has_bucket_key: bool = False
    blocked: str = ""

    @classmethod
    def load(cls, text: str | None) -> BucketEncryption | None:
        if not text:
            return None
        mode, parameters = split(text)
        default = None if mode == "none" else ObjectEncryption(mode, parameters.get("key", ""))
        return cls(default, "bucket_key" in parameters, parameters.get("blocked", ""))

    def dump(self) -> str:
        parameters = {"bucket_key": "true" if self.has_bucket_key else "", "blocked": self.blocked}
        first = "none" if self.default is None else self.default.dump()
        return joined(first, {name: value for name, value in parameters.items() if value})


def default_encryption(sysmeta: Mapping[str, str]) -> ObjectEncryption | None:
    """Returns the default encryption in a container's system metadata."""
    configuration = BucketEncryption.load(sysmeta.get(BUCKET_SYSMETA))
    return None if configuration is None else configuration.default
