"""The server-side encryption headers of object requests and responses.

This module validates the headers and translates them. The encryption filter (proxy/middleware/encryption/) does the
work, and a response reports only what that filter has reported. A proxy without the filter refuses the write
(proxy/server/missing_filters.py).
"""

import json
import os
from base64 import b64decode
from collections.abc import Mapping
from dataclasses import replace

from objstore.core.addresses import is_loopback
from objstore.core.encryption import (
    CUSTOMER_KEY_BYTES,
    DEFAULT_KMS_KEY,
    ENCRYPTION,
    ENCRYPTION_KEY,
    SSE_C,
    SSE_KMS,
    CustomerKey,
    EncryptionRefused,
    ObjectEncryption,
    needs_customer_key,
)
from objstore.core.http.headers import environ_key
from objstore.http.wsgi import environ as keys
from objstore.proxy.authz.admission import VersionEffect, VersionState
from objstore.proxy.s3.admission import check_attributes
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.protocol.encryption_document import server_encryption
from objstore.proxy.s3.protocol.errors import S3Error

_MODE = "x-amz-server-side-encryption"
_KMS_KEY = f"{_MODE}-aws-kms-key-id"
_CONTEXT = f"{_MODE}-context"
_CONTEXT_CHARACTERS_MAX = 4096
"""The context is stored in one header, which storage servers limit to 8 KiB."""
_CUSTOMER = f"{_MODE}-customer-"
_SOURCE_CUSTOMER = "x-amz-copy-source-server-side-encryption-customer-"
_CUSTOMER_FIELDS = ("algorithm", "key", "key-md5")
_HEADERS = frozenset(map(environ_key, (_MODE, _KMS_KEY, _CONTEXT, *(_CUSTOMER + name for name in _CUSTOMER_FIELDS))))
_SALT_BYTES = 16


def is_stated(call: S3Call) -> bool:
    """Returns whether a request has any header about its own object's encryption."""
    return not call.environ.keys().isdisjoint(_HEADERS)


# Writing


def of_new_object(call: S3Call) -> dict[str, str]:
    """Returns the environ entries that request the encryption of a new object or upload. Raises S3Error."""
    if not is_stated(call):
        return {}
    mode, key_id, key = call.header(_MODE), call.header(_KMS_KEY), _customer_key(call, _CUSTOMER)
    for name in (_KMS_KEY, _CONTEXT):
        if call.header(name) and mode != SSE_KMS:
            raise _invalid(_MODE, f"{name} requires {_MODE}: {SSE_KMS}.")
    if key is None:
        if not mode:
            return {}
        encryption = server_encryption(mode, key_id or DEFAULT_KMS_KEY)
        return {ENCRYPTION_KEY: replace(encryption, context=_context(call)).dump()}
    if mode:
        raise _invalid(_MODE, f"A customer-provided key cannot be combined with {_MODE}.")
    check_attributes(call, VersionEffect.CREATE, VersionState(encryption=ObjectEncryption(SSE_C)))
    call.environ[keys.WRITE_KEY] = key
    salt = os.urandom(_SALT_BYTES).hex()
    return {ENCRYPTION_KEY: ObjectEncryption(SSE_C, salt=salt, verifier=key.verifier(salt)).dump()}


def _context(call: S3Call) -> str:
    """Returns the request's encryption context in base64, or "" if it has none. Raises S3Error."""
    text = call.header(_CONTEXT)
    if not text:
        return ""
    if len(text) > _CONTEXT_CHARACTERS_MAX:
        raise _invalid(_CONTEXT, f"{_CONTEXT} must have at most {_CONTEXT_CHARACTERS_MAX} characters.")
    try:
        pairs = json.loads(b64decode(text, validate=True).decode())
    except ValueError, RecursionError:
        pairs = None
    if not isinstance(pairs, dict) or not all(isinstance(value, str) for value in pairs.values()):
        raise _invalid(_CONTEXT, f"{_CONTEXT} must be the base64 encoding of a JSON object whose values are strings.")
    return text


def of_part(call: S3Call, upload: Mapping[str, str], *, is_key_optional: bool = False) -> dict[str, str]:
    """Returns the environ entries that give a part the encryption of its upload. Raises S3Error.

    upload: The headers of the upload's record.
    is_key_optional: The request stores no data, so a customer's key is only verified if it is sent.
    """
    key = _customer_key(call, _CUSTOMER) if is_stated(call) else None
    encryption = ObjectEncryption.load(upload.get(ENCRYPTION))
    if key is not None and not needs_customer_key(upload):
        raise S3Error("InvalidRequest", "The upload was not created with a customer-provided key.")
    if encryption is None:
        return {}
    if key is not None or not is_key_optional:
        try:
            encryption.check_key(key)
        except EncryptionRefused:
            why = "The request must have the customer-provided key with which the upload was created."
            raise S3Error("InvalidRequest", why) from None
    if key is not None:
        call.environ[keys.WRITE_KEY] = key
    return {ENCRYPTION_KEY: upload[ENCRYPTION]}


# Reading


def prepare_read(call: S3Call) -> None:
    """Passes the customer's key of a read on to the filter. Raises S3Error."""
    if not is_stated(call):
        return
    for name in (_MODE, _KMS_KEY, _CONTEXT):
        if call.header(name):
            raise _invalid(name, f"{name} applies only to requests that create an object.")
    call.environ[keys.READ_KEY] = _customer_key(call, _CUSTOMER)


def prepare_source(call: S3Call) -> None:
    """Passes the customer's key of a copy's source on to the filter. Raises S3Error."""
    call.environ[keys.READ_KEY] = _customer_key(call, _SOURCE_CUSTOMER)


def check_read(call: S3Call, stored: Mapping[str, str]) -> None:
    """Raises S3Error unless the request has a customer's key exactly if the object needs it, and that key is right.

    The filter checks only a GET, because the system reads the metadata of objects without their keys.
    """
    key: CustomerKey | None = call.environ.get(keys.READ_KEY)
    if key is not None and not needs_customer_key(stored):
        raise S3Error("InvalidRequest", "The object is not encrypted with a customer-provided key. Send none.")
    encryption = ObjectEncryption.load(stored.get(ENCRYPTION))
    if encryption is not None:
        try:
            encryption.check_key(key)
        except EncryptionRefused as refused:
            raise S3Error(refused.problem.value, refused.reason) from None


def response_headers(call: S3Call, stored: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers that report an object's encryption. `stored` is the pipeline's response to the request."""
    encryption = ObjectEncryption.load(stored.get(ENCRYPTION))
    if encryption is None:
        return {}
    if encryption.mode == SSE_KMS:
        # As at AWS, only the response to the request that states a context repeats it.
        context = {_CONTEXT: encryption.context} if encryption.context and call.header(_CONTEXT) else {}
        return {_MODE: SSE_KMS, _KMS_KEY: encryption.key or DEFAULT_KMS_KEY, **context}
    if encryption.mode != SSE_C:
        return {_MODE: encryption.mode}
    key: CustomerKey | None = call.environ.get(keys.WRITE_KEY) or call.environ.get(keys.READ_KEY)
    return {f"{_CUSTOMER}algorithm": "AES256"} | ({} if key is None else {f"{_CUSTOMER}key-md5": key.md5})


def _customer_key(call: S3Call, prefix: str) -> CustomerKey | None:
    """Returns the key in the three headers with this prefix, or None if there are none. Raises S3Error."""
    values = {prefix + name: call.header(prefix + name) or "" for name in _CUSTOMER_FIELDS}
    if not any(values.values()):
        return None
    if not _is_confidential(call):
        why = "A customer-provided key must be sent over HTTPS, unless the operator sets allow_sse_c_over_http."
        raise _invalid(f"{prefix}key", why)
    for name, value in values.items():
        if not value:
            raise _invalid(name, f"A request with a customer-provided key must have {name}.")
    algorithm, text, md5 = values.values()
    if algorithm != "AES256":
        raise S3Error(
            "InvalidEncryptionAlgorithmError",
            f"{prefix}algorithm must be AES256.",
            {"ArgumentName": f"{prefix}algorithm", "ArgumentValue": algorithm[:80]},
        )
    try:
        key = CustomerKey(b64decode(text, validate=True))
    except ValueError:
        key = CustomerKey(b"")
    if len(key.secret) != CUSTOMER_KEY_BYTES:
        raise _invalid(f"{prefix}key", f"{prefix}key must be the base64 encoding of {CUSTOMER_KEY_BYTES} bytes.")
    if md5 != key.md5:
        raise _invalid(f"{prefix}key-md5", f"{prefix}key-md5 is not the base64-encoded MD5 digest of the key.")
    return key


def _is_confidential(call: S3Call) -> bool:
    """Returns whether the request has not crossed a network in plaintext, or the operator accepts that."""
    if call.environ.get("wsgi.url_scheme") == "https" or call.settings.allow_sse_c_over_http:
        return True
    return is_loopback(call.environ.get("REMOTE_ADDR", ""))


def _invalid(name: str, why: str) -> S3Error:
    return S3Error("InvalidArgument", why, {"ArgumentName": name})
