"""Temporary credentials: an id, a secret and a token. STS issues them for an access key, and nothing is stored.

    token        <id of the access key, in base64url>.<Fernet of a deflated JSON document>
    document     {"from": 1790000000, "until": 1790003600, "name": "", "policy": ""}

The session of a role names the role's ID in place of an access key's. Its document also has "values", "parent" and
"trust" (CredentialSession). For the Swift API, such a session is the token STS_<secret>.<token>.

The token is encrypted with a key that the auth filter derives from the cluster's secrets and the parent access key
(proxy/authz/access_keys.py). Every proxy can therefore read it, and revoking or changing the parent key invalidates its
temporary credentials at once. The id and the secret are derived from the token with the same key.
doc/decisions/0006-tokens.md gives the reasons.
"""

import base64
import hmac
import json
import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache

from cryptography.fernet import Fernet, InvalidToken

from objstore.http.wsgi.environ import SESSION, Environ
from objstore.http.wsgi.request_notes import notes_of
from objstore.proxy.authz.access_keys import AccessKey, CredentialSession
from objstore.proxy.authz.policy.document import stored_session_policy

BEARER_PREFIX = "STS_"
_ID_PREFIX = "TMP"
_ID_BYTES, _SECRET_BYTES = 11, 25


@dataclass(frozen=True, slots=True)
class TemporaryKey:
    id: str
    secret: str = field(repr=False)
    token: str = field(repr=False)
    session: CredentialSession


def issue(
    key: AccessKey,
    began_s: int,
    until_s: int,
    name: str = "",
    policy: str = "",
    *,
    values: Mapping[str, Sequence[str]] | None = None,
    parent: tuple[str, str] | None = None,
    trust_digest: str = "",
) -> TemporaryKey:
    """Issues temporary credentials for `key`, which must have a session_key.

    policy: '' or a text that read_session_policy() has accepted.
    """
    assert key.session_key is not None
    sealing_key = key.session_key()
    of_role = {"values": values, "parent": parent, "trust": trust_digest} if values else {}
    content = json.dumps({"from": began_s, "until": until_s, "name": name, "policy": policy, **of_role})
    sealed = _fernet(sealing_key).encrypt(zlib.compress(content.encode(), 9)).decode().rstrip("=")
    base_id = base64.urlsafe_b64encode(key.id.encode("utf-8", "surrogateescape"), padded=False).decode()
    return _read(f"{base_id}.{sealed}", sealing_key)


def fingerprint(key: AccessKey) -> str:
    """Returns a value that changes with the secret of a key that has a session_key, and does not reveal it."""
    assert key.session_key is not None
    return hmac.digest(key.session_key(), b"fingerprint", "sha256")[:12].hex()


def base_id_of(token: str) -> str | None:
    """Returns the id of the parent key that a token names. The token is not verified, so this proves nothing."""
    try:
        return _decoded(token.partition(".")[0]).decode("utf-8", "surrogateescape")
    except ValueError:
        return None


def open_session_token(key: AccessKey, token: str) -> AccessKey | None:
    """Returns the temporary key of a token, or None if the token was not issued for `key`. Expiry is not checked.

    key: The current state of the parent key that base_id_of() names.
    """
    if key.session_key is None:
        return None
    try:
        found = _read(token, key.session_key())
    except InvalidToken, ValueError:
        return None
    if found.session.trust_digest not in ("", key.trust_digest):
        return None

    def identify(environ: Environ) -> None:
        key.identify(environ)
        environ[SESSION] = found.session
        notes_of(environ).session = found.session.name

    return replace(key, id=found.id, secret=found.secret, identify=identify, session_key=None, session=found.session)


@lru_cache(maxsize=1024)
def _read(token: str, sealing_key: bytes) -> TemporaryKey:
    """Decrypts a token. Raises InvalidToken or ValueError, so only valid tokens are cached."""
    sealed = token.partition(".")[2]
    content = json.loads(zlib.decompress(_fernet(sealing_key).decrypt(_padded(sealed))))
    policy = stored_session_policy(content["policy"]) if content["policy"] else None
    id_, secret = (
        base64.b32encode(hmac.digest(sealing_key, f"{purpose}\0{token}".encode(), "sha256")[:size]).decode()
        for purpose, size in (("id", _ID_BYTES), ("secret", _SECRET_BYTES))
    )
    parent, values, trust = content.get("parent"), content.get("values", {}), content.get("trust", "")
    session = CredentialSession(
        content["from"], content["until"], content["name"], policy, values, parent and tuple(parent), trust
    )
    return TemporaryKey(_ID_PREFIX + id_.rstrip("=")[:17], secret.lower(), token, session)


def _fernet(key: bytes) -> Fernet:
    return Fernet(base64.urlsafe_b64encode(key))


def _padded(text: str) -> bytes:
    """Restores the base64 padding. Raises ValueError."""
    return text.encode("ascii") + b"=" * (-len(text) % 4)


def _decoded(text: str) -> bytes:
    """Decodes unpadded base64url. Raises ValueError."""
    return base64.b64decode(text, b"-_", validate=True, padded=False)
