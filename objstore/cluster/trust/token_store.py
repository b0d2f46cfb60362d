"""The digests of the join tokens that the coordinator has issued, in DIR/etc/tokens.json (mode 0600).

    {"tokens": [{"id": 8 hex, "digest": 64 hex, "expires": s, "used": s or 0, "wrong": 0}]}

A token is durably marked as used before anything is sent in exchange, so it is worthless to anyone who finds it later.
A few wrong secrets disable it. A command and the agent may write concurrently, so every change takes a lock.
"""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from objstore.cluster.strict_json import BadFields, Fields
from objstore.cluster.trust import join_token as tokens
from objstore.cluster.trust.join_token import Token
from objstore.core.errors import DomainError
from objstore.runtime.disk.fs import Fs

FILE_NAME = "tokens.json"
LIFE_S = 3600
WRONG_MAX = 5
"""Number of wrong guesses at a token's 128-bit secret after which the token is disabled."""
_TOKENS_MAX = 100
_REMEMBERED_S = 86_400
"""How long an expired or used token is remembered, so that a refusal can give the reason."""
_LOCK_S = 10.0
_NEVER = "0" * 64


class TokenRefused(DomainError):
    """A join token was refused. The message gives the specific reason only to a caller that knows the secret."""


class TokenStoreError(DomainError):
    """The file cannot be used, or has too many unused tokens."""


@dataclass(frozen=True, slots=True)
class _TokenRecord:
    id: str
    digest: str
    expires: int
    used: int
    wrong: int


class TokenStore:
    """The coordinator's join tokens. In the methods, `now_s` is in seconds since the epoch."""

    def __init__(self, etc: Path, fs: Fs) -> None:
        self._path = etc / FILE_NAME
        self._fs = fs

    def add(self, token: Token, now_s: int) -> None:
        """Raises TokenStoreError."""
        with self._changing(now_s) as records:
            if sum(not each.used for each in records) >= _TOKENS_MAX:
                raise TokenStoreError(f"there are already {_TOKENS_MAX} unused join tokens; wait until they expire")
            records.append(_TokenRecord(token.id, tokens.digest_of(token.secret), now_s + LIFE_S, 0, 0))

    def redeem(self, token_id: str, secret: str, now_s: int) -> None:
        """Durably marks a token as used. Raises TokenRefused or TokenStoreError."""
        with self._changing(now_s) as records:
            index = next((i for i, each in enumerate(records) if each.id == token_id), None)
            found = records[index] if index is not None else _TokenRecord(token_id, _NEVER, 0, 0, 0)
            is_right = tokens.is_secret_of(found.digest, secret)
            if index is not None:
                records[index] = (
                    replace(found, used=found.used or now_s) if is_right else replace(found, wrong=found.wrong + 1)
                )
        if not is_right or found.wrong >= WRONG_MAX:
            raise TokenRefused(
                "this join token is not valid for this cluster, or was disabled after too many failed attempts"
            )
        if found.used:
            raise TokenRefused(_with_next_step(f"this join token was used {_ago(now_s - found.used)}"))
        if found.expires <= now_s:
            raise TokenRefused(_with_next_step(f"this join token expired {_ago(now_s - found.expires)}"))

    def revoke(self, now_s: int) -> None:
        """Expires all tokens that have been issued. Raises TokenStoreError."""
        with self._changing(now_s) as records:
            records[:] = [replace(each, expires=min(each.expires, now_s)) for each in records]

    @contextmanager
    def _changing(self, now_s: int) -> Iterator[list[_TokenRecord]]:
        """Yields the list of tokens under the lock, and writes it back if it has changed."""
        with self._fs.lock(f"{self._path}.lock", _LOCK_S):
            before = self._read()
            records = [each for each in before if now_s < each.expires + _REMEMBERED_S]
            yield records
            if records != before:
                text = json.dumps({"tokens": [asdict(each) for each in records]}, indent=1)
                self._fs.replace_file(str(self._path), text.encode(), 0o600)

    def _read(self) -> list[_TokenRecord]:
        data = self._fs.content(str(self._path))
        if data is None:
            return []
        try:
            entries = Fields.parse(data, str(self._path)).objects("tokens", 100 * _TOKENS_MAX)
            return [
                _TokenRecord(
                    each.hexadecimal("id", 4),
                    each.hexadecimal("digest", 32),
                    each.number("expires"),
                    each.number("used"),
                    each.number("wrong"),
                )
                for each in entries
            ]
        except BadFields as error:
            raise TokenStoreError(f"{error}; delete the file, which loses only the unused tokens") from None


def _with_next_step(why: str) -> str:
    return f"{why}; create another on a node of the cluster with: objstore node token --cluster DIR"


def _ago(seconds: int) -> str:
    return f"{seconds} s ago" if seconds < 120 else f"{seconds // 60} min ago"
