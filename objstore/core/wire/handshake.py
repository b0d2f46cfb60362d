"""The handshake in which both sides of a connection to a storage server prove the cluster key. It does no I/O.

    caller   OPTIONS / HTTP/1.1
             X-Backend-Objstore-Hello: 1 ADDRESS plain|tls NONCE TAG[,TAG]
             X-Backend-Objstore-Protocol: NUMBER
    server   HTTP/1.1 200 OK
             X-Backend-Objstore-Challenge: plain|tls NONCE PROOF
             X-Backend-Objstore-Protocol: NUMBER
    caller   PROOF as 32 raw bytes, followed at once by its first request or by a TLS handshake

Each tag and proof is an HMAC-SHA256 under the cluster key, with its own label. A tag covers the hello, and the caller
sends one for each key that it accepts. Tags select the key, and they keep the server from giving a stranger a value
against which to test guesses. A tag can be replayed, so only the proofs admit anyone: they cover the hello and the
server's choice of transport and nonce. ADDRESS is the one that the caller dialled.

A nonce begins with its sender's wall clock, by which a machine notices that it was paused (runtime/pauses.py).

Each side compares the protocol numbers (protocol.py) first, so that another release is not taken for another key.
Swift responds to the hello as to any `OPTIONS /`. See doc/formats/servers.md.
"""

import hmac
import re
import secrets
from collections.abc import Iterable
from dataclasses import dataclass, field

HELLO = "X-Backend-Objstore-Hello"
CHALLENGE = "x-backend-objstore-challenge"
NONCE_BYTES = 16
PROOF_BYTES = 32
_TIME_BYTES = 4

_TRANSPORTS = {False: "plain", True: "tls"}
_HELLO = re.compile(r"1 ([!-~]{1,300}) (plain|tls) ([0-9a-f]{32}) ([0-9a-f]{64}(?:,[0-9a-f]{64})?)")
_CHALLENGE = re.compile(r"(plain|tls) ([0-9a-f]{32}) ([0-9a-f]{64})")


@dataclass(frozen=True, slots=True)
class Hello:
    """The caller's first message, without its tags. `address` is host:port as in the ring."""

    address: str
    wants_tls: bool
    nonce: bytes

    def text(self) -> str:
        return f"1 {self.address} {_TRANSPORTS[self.wants_tls]} {self.nonce.hex()}"

    def header(self, keys: Iterable[bytes]) -> tuple[str, str]:
        tags = ",".join(_mac(key, "hello", self.text()).hex() for key in keys)
        return HELLO, f"{self.text()} {tags}"


@dataclass(frozen=True, slots=True)
class HandshakeAgreement:
    """The values that both sides know after the server's response. `nonce` is the server's."""

    key: bytes = field(repr=False)
    hello: Hello
    uses_tls: bool
    nonce: bytes

    def header(self) -> tuple[str, str]:
        return CHALLENGE, f"{self._choice()} {self.server_proof().hex()}"

    def server_proof(self) -> bytes:
        return _mac(self.key, "server", f"{self.hello.text()} {self._choice()}")

    def caller_proof(self) -> bytes:
        return _mac(self.key, "caller", f"{self.hello.text()} {self._choice()}")

    def _choice(self) -> str:
        return f"{_TRANSPORTS[self.uses_tls]} {self.nonce.hex()}"


def new_nonce(now_s: float) -> bytes:
    return (int(now_s) % (1 << 8 * _TIME_BYTES)).to_bytes(_TIME_BYTES) + secrets.token_bytes(NONCE_BYTES - _TIME_BYTES)


def time_in(nonce: bytes) -> int:
    return int.from_bytes(nonce[:_TIME_BYTES])


def accept_hello(value: str, keys: Iterable[bytes], nonce: bytes, *, requires_tls: bool) -> HandshakeAgreement | None:
    """Returns the server's side of the agreement, or None if the header is malformed or no tag matches a key."""
    matched = _HELLO.fullmatch(value)
    if matched is None:
        return None
    hello = Hello(matched[1], matched[2] == "tls", bytes.fromhex(matched[3]))
    tags = [bytes.fromhex(tag) for tag in matched[4].split(",")]
    for key in keys:
        expected = _mac(key, "hello", hello.text())
        if any(hmac.compare_digest(tag, expected) for tag in tags):
            return HandshakeAgreement(key, hello, hello.wants_tls or requires_tls, nonce)
    return None


def accept_challenge(value: str, hello: Hello, keys: Iterable[bytes]) -> HandshakeAgreement | None:
    """Returns the caller's side of the agreement, or None unless the server has proved one of the keys."""
    matched = _CHALLENGE.fullmatch(value)
    if matched is None or (hello.wants_tls and matched[1] != "tls"):
        return None
    for key in keys:
        agreement = HandshakeAgreement(key, hello, matched[1] == "tls", bytes.fromhex(matched[2]))
        if hmac.compare_digest(agreement.server_proof(), bytes.fromhex(matched[3])):
            return agreement
    return None


def derived_secret(key: bytes, purpose: str) -> bytes:
    """Returns 32 bytes for another use of the cluster key. They reveal neither the key nor the secret of another
    purpose."""
    return _mac(key, "secret", purpose)


def _mac(key: bytes, label: str, text: str) -> bytes:
    return hmac.digest(key, f"objstore traffic\0{label}\0{text}".encode(), "sha256")
