"""A minimal KMIP 1.2 client. It sends one Get over TLS, which is all that a proxy needs at startup.

The existing Python library is not used because it does not verify the server's host name, so any holder of a
certificate from the same authority could supply keys.

Source: OASIS KMIP 1.4, sections 4.11 (Get), 6 (messages) and 9.1.3 (tags).
"""

from dataclasses import dataclass, field

from objstore.core.errors import DomainError
from objstore.http.client.dial import Route
from objstore.http.client.errors import ConnectFailed, PeerError, TlsRejected
from objstore.http.client.external import BadServiceResponse, ServiceError, ServiceMisconfigured, ServiceTrust
from objstore.http.transport.stream import PeerStream
from objstore.proxy.middleware.encryption.ttlv import (
    HEAD_BYTES,
    InvalidTtlv,
    TtlvItem,
    enumeration,
    integer,
    item_size,
    parse,
    structure,
    text,
)
from objstore.runtime import green
from objstore.runtime.green import TimedOut

MESSAGE_BYTES_MAX = 1 << 16
_VERSION = (1, 2)
_REQUEST, _REQUEST_HEADER, _REQUEST_PAYLOAD = 0x420078, 0x420077, 0x420079
_PROTOCOL_VERSION, _MAJOR, _MINOR = 0x420069, 0x42006A, 0x42006B
_AUTHENTICATION, _CREDENTIAL, _CREDENTIAL_TYPE, _CREDENTIAL_VALUE = 0x42000C, 0x420023, 0x420024, 0x420025
_USERNAME, _PASSWORD = 0x420099, 0x4200A1
_BATCH_COUNT, _BATCH_ITEM, _OPERATION, _UNIQUE_ID = 0x42000D, 0x42000F, 0x42005C, 0x420094
_RESPONSE, _RESPONSE_PAYLOAD = 0x42007B, 0x42007C
_RESULT_STATUS, _RESULT_MESSAGE = 0x42007F, 0x42007D
_SYMMETRIC_KEY, _KEY_BLOCK, _KEY_FORMAT, _KEY_VALUE, _KEY_MATERIAL = 0x42008F, 0x420040, 0x420042, 0x420045, 0x420043
_WRAPPING = 0x420046
_GET = 0x0A
_USERNAME_AND_PASSWORD = 1
_SUCCESS = 0
_RAW = 1
_TEMPORARY_STATUSES = frozenset({408, 412, 429, 500, 502, 503, 504})
"""Vault responds with 412 while a replica is behind, and with 503 while it is sealed or has no active node."""


class KeyUnavailable(DomainError):
    """A key manager did not return a key. The message names the server and the key id, but never a password or key.

    is_temporary: The key manager is unreachable or not ready, so the same request may succeed later.
    """

    def __init__(self, *args: object, is_temporary: bool = False) -> None:
        super().__init__(*args)
        self.is_temporary = is_temporary

    @classmethod
    def of_error(cls, error: ServiceError) -> KeyUnavailable:
        return cls(str(error), is_temporary=not isinstance(error, ServiceMisconfigured | BadServiceResponse))

    @classmethod
    def of_status(cls, url: str, status: int, meaning: str) -> KeyUnavailable:
        return cls(f"{url}: {status} {meaning}", is_temporary=status in _TEMPORARY_STATUSES)


@dataclass(frozen=True, slots=True)
class KmipServer:
    """A KMIP server. `username` and `password` are for servers that require them in addition to the certificate."""

    host: str
    port: int
    trust: ServiceTrust
    username: str = ""
    password: str = field(default="", repr=False)
    timeout_s: float = 30.0

    def key(self, key_id: str) -> bytes:
        """Returns the material of a symmetric key. Raises KeyUnavailable."""
        where = f"{self.host}:{self.port}: key {key_id[:100]!r}"
        try:
            with green.deadline(self.timeout_s):
                return _key_of(self._request(self._get(key_id)))
        except TimedOut:
            raise KeyUnavailable(f"{where}: no response within {self.timeout_s:g} s", is_temporary=True) from None
        except (PeerError, InvalidTtlv, OSError, ValueError) as error:
            is_unreachable = isinstance(error, ConnectFailed) and not isinstance(error, TlsRejected)
            raise KeyUnavailable(f"{where}: {error}", is_temporary=is_unreachable) from None

    def _get(self, key_id: str) -> bytes:
        header = [structure(_PROTOCOL_VERSION, integer(_MAJOR, _VERSION[0]), integer(_MINOR, _VERSION[1]))]
        if self.username:
            secret = structure(_CREDENTIAL_VALUE, text(_USERNAME, self.username), text(_PASSWORD, self.password))
            kind = enumeration(_CREDENTIAL_TYPE, _USERNAME_AND_PASSWORD)
            header.append(structure(_AUTHENTICATION, structure(_CREDENTIAL, kind, secret)))
        header.append(integer(_BATCH_COUNT, 1))
        payload = structure(_REQUEST_PAYLOAD, text(_UNIQUE_ID, key_id))
        item = structure(_BATCH_ITEM, enumeration(_OPERATION, _GET), payload)
        return structure(_REQUEST, structure(_REQUEST_HEADER, *header), item)

    def _request(self, message: bytes) -> TtlvItem:
        """Sends a request and returns the parsed response.

        Raises PeerError, InvalidTtlv, OSError or TimedOut, or ValueError if a certificate file is invalid.
        """
        stream = Route(self.trust.context()).dial(self.host, self.port, self.timeout_s)
        try:
            stream.send(message, self.timeout_s)
            head = _receive(stream, HEAD_BYTES, self.timeout_s)
            size = item_size(head)
            if size > MESSAGE_BYTES_MAX:
                raise InvalidTtlv(f"the response has {size} bytes; the limit is {MESSAGE_BYTES_MAX}")
            return parse(head + _receive(stream, size - HEAD_BYTES, self.timeout_s))
        finally:
            stream.close()


def _receive(stream: PeerStream, size: int, timeout_s: float) -> bytes:
    data = b""
    while len(data) < size:
        piece = stream.recv(size - len(data), timeout_s)
        if not piece:
            raise InvalidTtlv(f"the response ends {size - len(data)} bytes early")
        data += piece
    return data


def _key_of(response: TtlvItem) -> bytes:
    """Returns the key material in a response. Raises InvalidTtlv."""
    item = response.find(_BATCH_ITEM) if response.tag == _RESPONSE else None
    status = item.find(_RESULT_STATUS) if item is not None else None
    if item is None or status is None:
        raise InvalidTtlv("the message is not a response with one batch item")
    if status.number() != _SUCCESS:
        message = item.find(_RESULT_MESSAGE)
        raise InvalidTtlv(f"refused: {message.text()[:200] if message is not None else 'without a reason'!r}")
    block = item.find(_RESPONSE_PAYLOAD, _SYMMETRIC_KEY, _KEY_BLOCK)
    if block is None:
        raise InvalidTtlv("the object with this id is not a symmetric key")
    kind, material = block.find(_KEY_FORMAT), block.find(_KEY_VALUE, _KEY_MATERIAL)
    if kind is None or kind.number() != _RAW or material is None or block.find(_WRAPPING) is not None:
        raise InvalidTtlv("the key is wrapped, or not in the raw format")
    return material.data()
