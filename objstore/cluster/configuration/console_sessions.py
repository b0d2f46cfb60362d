"""The sessions of the browser console, and the list of those that have been logged out.

    challenge    Fernet of <nonce> <logout count>
    token        CON_<Fernet of <session ID> <logout count> <token of an auth filter, of a role or of Keystone>>

The browser gets only the outer token, which the proxy and the console open unless its session has ended. A logout
therefore works in the same way for every kind of login, and affects no other holder of the inner token.

A session takes its identity from the challenge of its login, so a recorded login cannot be replayed after the logout.
The module does no I/O. doc/formats/tokens.md describes the formats.
"""

import base64
import hashlib
import hmac
import json
import secrets
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from cryptography.fernet import Fernet, InvalidToken

from objstore.core.hashing import HashSecrets

TOKEN_PREFIX = "CON_"
LOGOUTS_ENTRY = "sessions.logouts"
"""The entry of the cluster's configuration that holds the LogoutList."""
LOGOUTS_MAX = 1000
"""The list of this many logouts fits into one entry."""
_LOGOUTS_OF_USER = 20
"""A full list first combines the logouts of a user who has more than these, which affects no other user."""
_CHALLENGE_S = 300
_USER_DIGITS, _NONCE_BYTES = 12, 10


class ConsoleSession(NamedTuple):
    """One login.

    id: A digest of the user's name, followed by the nonce of the challenge.
    logout_count: The cluster's number of logouts before the login. It orders sessions without a clock.
    """

    id: str
    logout_count: int


class LoginChallenge(NamedTuple):
    nonce: str
    logout_count: int

    @classmethod
    def new(cls, logouts: LogoutList) -> LoginChallenge:
        return cls(secrets.token_hex(_NONCE_BYTES), logouts.count)

    def session_of(self, user: str) -> ConsoleSession:
        digest = hashlib.sha256(user.encode("utf-8", "surrogateescape")).hexdigest()
        return ConsoleSession(digest[:_USER_DIGITS] + self.nonce, self.logout_count)


@dataclass(frozen=True, slots=True)
class LogoutList:
    """The sessions that have ended.

    count: The number of logouts so far.
    ended: The highest logout_count that has ended, for a session's ID, for a user's digest or, under "", for everyone.

    A full list never forgets a logout. It replaces the oldest by a wider rule, which also ends earlier sessions.
    """

    count: int = 0
    ended: Mapping[str, int] = field(default_factory=dict)

    def has(self, session: ConsoleSession) -> bool:
        scopes = session.id, session.id[:_USER_DIGITS], ""
        return any(session.logout_count <= self.ended.get(scope, -1) for scope in scopes)

    def with_ended(self, session: ConsoleSession) -> LogoutList:
        if self.has(session):
            return self
        return self.merged(LogoutList(max(self.count, session.logout_count) + 1, {session.id: session.logout_count}))

    def merged(self, other: LogoutList) -> LogoutList:
        """Returns a list with the logouts of both. It equals this one if the other adds nothing."""
        added = {scope: count for scope, count in other.ended.items() if not self.has(ConsoleSession(scope, count))}
        ended = {**self.ended, **added}
        while len(ended) > LOGOUTS_MAX:
            ((user, own_count),) = Counter(scope[:_USER_DIGITS] for scope in ended).most_common(1)
            wider = user if own_count > _LOGOUTS_OF_USER else ""
            oldest = sorted((each for each in ended if each.startswith(wider) and each != wider), key=ended.__getitem__)
            ended[wider] = max(ended.get(wider, -1), ended.pop(oldest[0]), ended.pop(oldest[1]))
        return LogoutList(max(self.count, other.count), ended)

    def dump(self) -> str:
        return json.dumps({"count": self.count, "ended": self.ended}, separators=(",", ":"))

    @classmethod
    def load(cls, text: str | None) -> LogoutList:
        """Parses the result of dump(), or None. Raises ValueError, TypeError or KeyError."""
        if text is None:
            return cls()
        content = json.loads(text)
        return cls(content["count"], content["ended"])


class SessionSeals:
    """Encrypts challenges and tokens with keys that all nodes derive from the cluster's secrets."""

    def __init__(self, cluster: HashSecrets) -> None:
        def fernet(purpose: bytes) -> Fernet:
            key = hmac.digest(cluster.prefix + b"\0" + cluster.suffix, b"objstore console " + purpose, "sha256")
            return Fernet(base64.urlsafe_b64encode(key))

        self._challenges, self._tokens = fernet(b"challenges"), fernet(b"tokens")

    def seal_challenge(self, challenge: LoginChallenge) -> str:
        return self._challenges.encrypt(f"{challenge.nonce} {challenge.logout_count}".encode()).decode()

    def open_challenge(self, text: str) -> LoginChallenge | None:
        """Returns None if the challenge is invalid or has expired."""
        try:
            nonce, count = self._challenges.decrypt(text.encode(errors="replace"), _CHALLENGE_S).decode().split()
        except InvalidToken:
            return None
        return LoginChallenge(nonce, int(count))

    def seal_token(self, session: ConsoleSession, inner: str) -> str:
        return TOKEN_PREFIX + self._tokens.encrypt(f"{session.id} {session.logout_count} {inner}".encode()).decode()

    def open_token(self, token: str) -> tuple[ConsoleSession, str] | None:
        """Returns the session and the inner token, which decides the expiry, or None for any other token."""
        try:
            plaintext = self._tokens.decrypt(token.removeprefix(TOKEN_PREFIX).encode(errors="replace"))
        except InvalidToken:
            return None
        session_id, count, inner = plaintext.decode().split(" ", 2)
        return ConsoleSession(session_id, int(count)), inner


def login_signature(secret: str, challenge: str) -> str:
    """Returns the proof that a browser knows the secret of an access key. pages/credentials.js computes it too."""
    text = f"objstore console login\n{challenge}".encode(errors="replace")
    return hmac.digest(secret.encode("utf-8", "surrogateescape"), text, "sha256").hex()
