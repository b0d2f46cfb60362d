"""The messages between two sites (doc/formats/site.md).

A request and its response are encrypted and authenticated with the pairing's secret, so they do not rely on TLS.
"""

import base64
import hmac
import json
import secrets
import ssl
import time
import zlib
from functools import lru_cache, partial
from typing import Any
from urllib.parse import urlsplit

from cryptography.fernet import Fernet, InvalidToken

from objstore.client.errors import ChannelError
from objstore.client.exchange import exchange_once
from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus
from objstore.runtime.config.site import SITE_PATH, SitePairing
from objstore.runtime.net.client_tls import authorities_file, client_context

REQUEST_BYTES_MAX, _RESPONSE_BYTES_MAX = 1 << 17, 1 << 26
Message = dict[str, Any]


class NoSiteReply(DomainError):
    """The other site has not responded as a member of this pair. `status` is that of any other response, or 0."""

    def __init__(self, text: str, status: int = 0) -> None:
        super().__init__(text)
        self.status = status


def seal(secret: str, purpose: str, message: Message) -> bytes:
    """purpose: The recipient's cluster ID for a request, and the request's nonce for a response."""
    return _cipher(secret, purpose).encrypt(zlib.compress(json.dumps(message).encode(), 1))


def unseal(secret: str, purpose: str, data: bytes) -> Message | None:
    try:
        message: Message = json.loads(zlib.decompress(_cipher(secret, purpose).decrypt(data)))
    except InvalidToken:
        return None
    return message


def send(pairing: SitePairing, message: Message, timeout_s: float, *, verifies_tls: bool = True) -> Message:
    """Sends a request to the other site, and returns its response. Raises NoSiteReply."""
    url, nonce = urlsplit(pairing.other_url), secrets.token_hex(16)
    body, secure = seal(pairing.secret, pairing.other_cluster, {**message, "nonce": nonce}), None
    try:
        if url.scheme == "https":
            secure = partial(_context(pairing.authorities, verifies_tls).wrap_socket, server_hostname=url.hostname)
        address = url.hostname or "", url.port or (443 if secure else 80)
        response = exchange_once(
            address,
            "POST",
            SITE_PATH,
            {"Host": url.netloc},
            body,
            deadline=time.monotonic() + timeout_s,
            body_max=_RESPONSE_BYTES_MAX,
            secure=secure,
        )
    except ssl.SSLCertVerificationError as error:
        advice = "at that site, give its authority with --ca-file, or add the host to --tls-names"
        raise NoSiteReply(f"{pairing.other_url}: {error.verify_message.rstrip('.')}; {advice}") from None
    except (ChannelError, OSError) as error:
        why = getattr(error, "strerror", None) or str(error) or "timeout"
        raise NoSiteReply(f"{pairing.other_url} does not respond ({why})") from None
    reply = unseal(pairing.secret, nonce, response.body)
    if reply is None:
        why = "does not know this pairing or token" if response.status == HTTPStatus.FORBIDDEN else "is not ready"
        raise NoSiteReply(f"{pairing.other_url} {why} (status {response.status})", response.status)
    return reply


def _cipher(secret: str, purpose: str) -> Fernet:
    return Fernet(base64.urlsafe_b64encode(hmac.digest(secret.encode(), f"message {purpose}".encode(), "sha256")))


@lru_cache(maxsize=4)
def _context(authorities: str, verifies: bool) -> ssl.SSLContext:
    with authorities_file(authorities) as path:
        return client_context(path, is_insecure=not verifies)
