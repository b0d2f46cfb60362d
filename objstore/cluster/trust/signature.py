"""Authentication of members' requests to an agent, by HMAC-SHA256 with the cluster key inside the pinned TLS channel.

    X-Objstore-Node: id of the sender        X-Objstore-Date: milliseconds since the epoch
    X-Objstore-Nonce: 32 hex                 X-Objstore-Digest: SHA-256 of the body, hex
    Authorization: OBJSTORE-HMAC-SHA256 + " " + hex of HMAC(cluster key, the lines below)

    "objstore-agent-1", the protocol number, the receiver's certificate fingerprint, method, request target,
    the sender's id, date, nonce, digest of the body              each followed by LF

A signature is therefore valid once, for one receiver, method, target and body. The date must be within 90 seconds of
the receiver's clock, and nonces are remembered for longer than that. A request that was signed before the receiver
started is refused, because the nonces from that time are lost. During a key rotation (cluster_key.py) both keys are
accepted. The protocol number is signed so that releases up to 0.6, which compare none, do not carry out the request.
"""

import hashlib
import hmac
import re
import secrets
from collections import OrderedDict
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property

from objstore.core.errors import DomainError
from objstore.core.wire.protocol import PROTOCOL

WINDOW_MS = 90_000
_NONCES_MAX = 100_000
_SCHEME = "OBJSTORE-HMAC-SHA256"
_NODE = "x-objstore-node"
_DATE = "x-objstore-date"
_NONCE = "x-objstore-nonce"
_DIGEST = "x-objstore-digest"
_AUTHORIZATION = "authorization"
_FORMS = {
    _NODE: re.compile(r"[0-9a-f]{16}\Z"),
    _DATE: re.compile(r"[0-9]{13}\Z"),
    _NONCE: re.compile(r"[0-9a-f]{32}\Z"),
    _DIGEST: re.compile(r"[0-9a-f]{64}\Z"),
}


class NotSigned(DomainError):
    """A request failed authentication. The message never contains a key, a signature or the signed text."""


class UnknownKey(NotSigned):
    """The signature does not match. Either the key is not a current cluster key, or the request was altered."""


class SharedBody(bytes):
    """A large body that is sent to many nodes, and hashed only once."""

    @cached_property
    def digest(self) -> str:
        return hashlib.sha256(self).hexdigest()


def signed(
    key: bytes, receiver: str, sender: str, method: str, target: str, body: bytes, now_ms: int
) -> dict[str, str]:
    """Returns the headers that sign a request. `receiver` is a certificate fingerprint, and `sender` is a node id."""
    headers = {
        _NODE: sender,
        _DATE: str(now_ms),
        _NONCE: secrets.token_hex(16),
        _DIGEST: body.digest if isinstance(body, SharedBody) else hashlib.sha256(body).hexdigest(),
    }
    return headers | {_AUTHORIZATION: f"{_SCHEME} {_mac(key, receiver, method, target, headers)}"}


class Verifier:
    """The signature check of one receiver. It is not thread-safe.

    keys: Returns the keys that are currently accepted.
    now_ms: The receiver's clock.
    """

    def __init__(self, keys: Callable[[], Sequence[bytes]], receiver: str, now_ms: Callable[[], int]) -> None:
        self._keys = keys
        self._receiver = receiver
        self._now_ms = now_ms
        self._started_ms = now_ms()
        self._nonces: OrderedDict[str, int] = OrderedDict()

    def sender(
        self, method: str, target: str, headers: Mapping[str, str], *, may_repeat: bool = False
    ) -> tuple[str, str]:
        """Verifies a request, and returns the sender's node id and the digest that the body must have.

        Header names must be in lower case. Call this before reading the body, so that an unauthenticated client cannot
        make the agent read anything. Raises NotSigned or UnknownKey.

        may_repeat: A replay of this request is harmless, so its date and nonce are not checked.
        """
        found = {name: headers.get(name, "") for name in _FORMS}
        if not all(form.match(found[name]) for name, form in _FORMS.items()):
            raise NotSigned("the request is not signed")
        scheme, _, mac = headers.get(_AUTHORIZATION, "").partition(" ")
        presented = mac.encode("utf-8", "replace")
        # Always compare with every key, so that the timing reveals nothing.
        matches = [
            hmac.compare_digest(presented, _mac(key, self._receiver, method, target, found).encode())
            for key in self._keys()
        ]
        if scheme != _SCHEME or not any(matches):
            raise UnknownKey("the request is not signed by a member of this cluster")
        if not may_repeat:
            self._admit(int(found[_DATE]), found[_NONCE])
        return found[_NODE], found[_DIGEST]

    def _admit(self, date_ms: int, nonce: str) -> None:
        now_ms = self._now_ms()
        off_ms = date_ms - now_ms
        if abs(off_ms) > WINDOW_MS:
            raise NotSigned(
                f"the sender's clock is {abs(off_ms) / 1000:.0f} s {'ahead of' if off_ms > 0 else 'behind'} this "
                f"node's, and the limit is {WINDOW_MS / 1000:.0f} s; synchronize both with chrony or systemd-timesyncd"
            )
        if date_ms < self._started_ms:
            raise NotSigned("the request was signed before this agent started; send it again")
        while self._nonces and next(iter(self._nonces.values())) < now_ms:
            self._nonces.popitem(last=False)
        if nonce in self._nonces:
            raise NotSigned("the request is a replay of an earlier one")
        if len(self._nonces) >= _NONCES_MAX:
            raise NotSigned("too many requests in a short time")
        self._nonces[nonce] = now_ms + 2 * WINDOW_MS


def is_digest_of(digest: str, body: bytes) -> bool:
    return hmac.compare_digest(digest, hashlib.sha256(body).hexdigest())


def _mac(key: bytes, receiver: str, method: str, target: str, headers: Mapping[str, str]) -> str:
    values = (headers[name] for name in (_NODE, _DATE, _NONCE, _DIGEST))
    lines = ("objstore-agent-1", PROTOCOL, receiver, method, target, *values)
    text = "".join(f"{line}\n" for line in lines)
    return hmac.new(key, text.encode("utf-8", "surrogateescape"), hashlib.sha256).hexdigest()
