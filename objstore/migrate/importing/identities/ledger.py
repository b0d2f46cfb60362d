"""The journal's records of the identities that the import has written.

A record has a digest of the entry, and a fingerprint by which a later pass notices that the source has a new secret.
The key of the fingerprints is derived from the source's admin secret and is never stored, so the journal does not help
to guess a user's secret.
"""

import hashlib
import hmac
import json
import secrets
from dataclasses import fields
from functools import cached_property

from objstore.migrate.importing.identities.entries import ImportedEntry, ImportedKey
from objstore.migrate.importing.journal import ImportJournal

_PREFIX, _SALT, _FINISHED = "identity ", "salt of identities", "identities finished"
_IN_PROGRESS = "?"
_ROUNDS = 200_000


class IdentityLedger:
    def __init__(self, journal: ImportJournal, admin_secret: str) -> None:
        self._journal = journal
        self._admin_secret = admin_secret

    @property
    def is_finished(self) -> bool:
        return bool(self._journal.fact("", _FINISHED))

    def finish(self) -> None:
        self._journal.set_fact("", _FINISHED, "true")

    def reopen(self) -> None:
        self._journal.set_fact("", _FINISHED, "")

    def names(self, kind: str) -> list[str]:
        return sorted(self._journal.facts("", f"{_PREFIX}{kind} "))

    def has_written(self, kind: str, name: str, entry: ImportedEntry) -> bool:
        """Returns whether the last complete write was this entry, apart from its secret."""
        return self._record(kind, name)[0] == _digest(entry)

    def owns(self, kind: str, name: str, current: ImportedEntry) -> bool:
        """Returns whether the destination's entry is as the import has left it."""
        return self._record(kind, name)[0] in (_IN_PROGRESS, _digest(current))

    def has_secret(self, kind: str, name: str, secret: str) -> bool | None:
        """Returns whether the import has written this secret, or None if it has no record under the current key."""
        digest, key, fingerprint = self._record(kind, name)
        if digest == _IN_PROGRESS:
            return False
        return fingerprint == self._fingerprint(name, secret) if key == self._fingerprint("", "") else None

    def begin(self, kind: str, name: str) -> None:
        """Durably records a write that is about to be sent, and that may leave the entry in any state."""
        self._journal.set_fact("", f"{_PREFIX}{kind} {name}", f"{_IN_PROGRESS}  ")
        self._journal.sync()

    def complete(self, kind: str, name: str, entry: ImportedEntry) -> None:
        marks = " "
        if isinstance(entry, ImportedKey):
            marks = f"{self._fingerprint('', '')} {self._fingerprint(name, entry.secret)}"
        self._journal.set_fact("", f"{_PREFIX}{kind} {name}", f"{_digest(entry)} {marks}")

    def forget(self, kind: str, name: str) -> None:
        self._journal.set_fact("", f"{_PREFIX}{kind} {name}", "")

    def _record(self, kind: str, name: str) -> list[str]:
        return (self._journal.fact("", f"{_PREFIX}{kind} {name}") or "  ").split(" ")

    def _fingerprint(self, name: str, secret: str) -> str:
        return hmac.digest(self._key, ascii((name, secret)).encode(), "sha256").hex()[:16]

    @cached_property
    def _key(self) -> bytes:
        salt = self._journal.fact("", _SALT) or secrets.token_hex(16)
        self._journal.set_fact("", _SALT, salt)
        return hashlib.pbkdf2_hmac("sha256", ascii(self._admin_secret).encode(), salt.encode(), _ROUNDS)


def _digest(entry: ImportedEntry) -> str:
    values = [getattr(entry, each.name) for each in fields(entry) if each.compare]
    return hashlib.sha256(json.dumps(values, default=lambda policy: policy.effect).encode()).hexdigest()
