"""Encryption of the data in a PUT or POST. See doc/formats/encryption.md.

    body            encrypted with its own random key, which is wrapped with the object key and stored in metadata
    ETag            that of the ciphertext; the plaintext ETag is stored encrypted, with a MAC for conditions
    listing ETag    encrypted with the container key, so that a listing needs one key for all its rows
    user metadata   each value is encrypted with the object key; names are not encrypted

The size, the content type, system metadata and an empty body are not encrypted. Values that are only known at the end
of the body are passed to the proxy as UploadFooters.

Source: tests/vectors/wire/footers.
"""

from base64 import b64encode
from collections.abc import Mapping

from objstore.core.constraints import check_metadata
from objstore.core.encryption import CustomerKey
from objstore.core.http.headers import environ_key
from objstore.core.limits import Limits
from objstore.core.row_etag import completed
from objstore.http.wsgi.environ import FINISH, META_VALUE_LENGTH, UPLOAD_FOOTERS, Environ, UploadFooters
from objstore.http.wsgi.request import Request
from objstore.proxy.middleware.encryption.body import EncryptingBody
from objstore.proxy.middleware.encryption.crypto import KeyStream, crypt, customer_body_key, mac, new_iv, new_key
from objstore.proxy.middleware.encryption.crypto_meta import CryptoMeta, EncryptedValue, WrappedKey
from objstore.proxy.middleware.encryption.customer import SealedBody
from objstore.proxy.middleware.encryption.headers import (
    BODY_META,
    CHECKSUM,
    CHECKSUM_KEY,
    ENCRYPTED_CHECKSUM,
    ETAG,
    ETAG_MAC,
    META_KEY,
    OVERRIDE_ETAG,
    OVERRIDE_ETAG_KEY,
    OWN_KEYS,
    USER_META_KEY,
)
from objstore.proxy.middleware.encryption.keyring import EncryptionKeys


def encrypted_metadata(environ: Environ, keys: EncryptionKeys, limits: Limits) -> Environ:
    """Returns a copy of the environ of a PUT or POST, with its user metadata encrypted.

    Metadata limits apply to the plaintext, which is not visible after this filter, so they are checked here. Raises
    BadRequest.
    """
    check_metadata(Request(environ).headers(), "object", limits, environ.get(META_VALUE_LENGTH))
    environ.setdefault(FINISH, [])  # Both environs must share one list, so that the server sees it.
    found: Environ = {}
    has_meta = False
    for key, value in environ.items():
        if key.startswith(META_KEY) and value:
            name = f"{USER_META_KEY}_{key[len(META_KEY) :]}"
            found[name] = EncryptedValue.of(keys.object, value.encode("latin-1")).dump()
            has_meta = True
        elif not key.startswith(OWN_KEYS):
            found[key] = value
    if has_meta:
        found[USER_META_KEY] = CryptoMeta(key_id=keys.id).dump()
    return found


def encrypt_body(environ: Environ, keys: EncryptionKeys, customer: CustomerKey | None = None) -> EncryptingBody | None:
    """Makes an environ from encrypted_metadata() supply its body encrypted. Returns None if the body is declared empty.

    customer: A key that readers of the body will need in addition to the root secret.
    """
    if environ.get("CONTENT_LENGTH") == "0" and "HTTP_TRANSFER_ENCODING" not in environ:
        return None
    key, iv = new_key(), new_iv()
    override = environ.pop(OVERRIDE_ETAG_KEY, None)
    checksum = environ.pop(CHECKSUM_KEY, None)
    others: UploadFooters | None = environ.get(UPLOAD_FOOTERS)

    def seal(etag: str) -> Mapping[str, str]:
        found = dict(others.footers()) if others is not None else {}
        declared = found.pop(CHECKSUM, checksum)
        if declared:
            found[ENCRYPTED_CHECKSUM] = EncryptedValue.of(keys.object, declared.encode("latin-1")).dump()
        row_etag = completed(found.pop(OVERRIDE_ETAG, override or etag), etag)
        return found | _body_headers(keys, key, iv, etag, row_etag, needs_customer_key=customer is not None)

    unsealed = {name: value for name, value in ((OVERRIDE_ETAG, override), (CHECKSUM, checksum)) if value is not None}
    body = EncryptingBody(
        environ["wsgi.input"],
        KeyStream(key if customer is None else customer_body_key(customer.secret, key), iv),
        environ.pop("HTTP_ETAG", "").strip().strip('"'),
        seal,
        unsealed,
    )
    environ["wsgi.input"] = body
    environ[UPLOAD_FOOTERS] = body
    return body


def keep_body(environ: Environ, keys: EncryptionKeys, sealed: SealedBody) -> str:
    """Makes an environ from encrypted_metadata() store an SSE-C ciphertext unchanged. Returns the plaintext's ETag."""
    etag: str = environ["HTTP_ETAG"]
    row_etag = completed(environ.pop(OVERRIDE_ETAG_KEY, etag), etag)
    headers = _body_headers(keys, sealed.key, sealed.iv, etag, row_etag, needs_customer_key=True)
    if checksum := environ.pop(CHECKSUM_KEY, None):
        headers[ENCRYPTED_CHECKSUM] = EncryptedValue.of(keys.object, checksum.encode("latin-1")).dump()
    environ.update({environ_key(name): value for name, value in headers.items()}, HTTP_ETAG=sealed.etag)
    return etag


def _body_headers(
    keys: EncryptionKeys, body_key: bytes, iv: bytes, etag: str, listing_etag: str, *, needs_customer_key: bool
) -> dict[str, str]:
    """Returns the headers of an encrypted body. `etag` is the plaintext's MD5, and `listing_etag` is a WSGI string."""
    wrap_iv = new_iv()
    wrapped = WrappedKey(crypt(keys.object, wrap_iv, body_key), wrap_iv)
    return {
        ETAG: EncryptedValue.of(keys.object, etag.encode()).dump(),
        BODY_META: CryptoMeta(iv, keys.id, wrapped, needs_customer_key).dump(),
        ETAG_MAC: etag_mac(keys.object, etag),
        OVERRIDE_ETAG: EncryptedValue.of(keys.container, listing_etag.encode("latin-1"), keys.id).dump(),
    }


def etag_mac(object_key: bytes, etag: str) -> str:
    """Returns the MAC that object servers compare in place of a plaintext ETag. `etag` is a WSGI string."""
    return b64encode(mac(object_key, etag.encode("latin-1"))).decode()
