"""Copies the settings of a bucket without replacing any that someone else has made in the destination."""

import hashlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from objstore.client.errors import ClientError, Stopped
from objstore.migrate.importing.journal import ImportJournal

_PREFIX = "setting "
_UNKNOWN = "?"
STALE_GRANTS = (
    "no objects were copied, because the access that an earlier pass has granted would apply to them, "
    "and the source may no longer grant it"
)
FOREIGN_OBJECTS = "it would also apply to objects in the destination that are not from the source"


class SettingsLedger:
    """The journal's knowledge of one bucket's settings: what the import sent, and what the destination then showed."""

    def __init__(self, journal: ImportJournal, bucket: str) -> None:
        self._journal = journal
        self._bucket = bucket

    @property
    def names(self) -> set[str]:
        """The settings that the import has written."""
        return set(self._journal.facts(self._bucket, _PREFIX))

    def has_sent(self, name: str, value: str) -> bool:
        """Returns whether this value is the last one that the import has written."""
        return self._journal.fact(self._bucket, _PREFIX + name).partition(" ")[0] == _digest(value)

    def adopt(self, name: str) -> None:
        """Treats the destination's value as one that the import has written, unless the journal knows the setting."""
        if not self._journal.fact(self._bucket, _PREFIX + name):
            self._journal.set_fact(self._bucket, _PREFIX + name, f"{_UNKNOWN} {_UNKNOWN}")

    def copy(self, name: str, wanted: str, read: Callable[[], str], write: Callable[[str], None]) -> None:
        """Writes a setting if it has changed in the source. An empty value means that it is not set.

        Raises ClientError, also if the destination has a value that the import did not write.
        """
        before = self._journal.fact(self._bucket, _PREFIX + name)
        sent, _, shown = before.partition(" ")
        if sent == _digest(wanted):
            return
        current = read()
        if current and shown != _UNKNOWN and _digest(current) != shown:
            if current == wanted or not wanted:
                return
            raise ClientError("the destination has its own value, which the import does not replace")
        self._journal.set_fact(self._bucket, _PREFIX + name, f"{_UNKNOWN} {_UNKNOWN}")
        self._journal.sync()  # After a power cut, the setting would otherwise count as someone else's.
        try:
            write(wanted)
        except ClientError:
            if read() == current:
                self._journal.set_fact(self._bucket, _PREFIX + name, before)
            raise
        self._journal.set_fact(self._bucket, _PREFIX + name, f"{_digest(wanted)} {_digest(read())}" if wanted else "")


@contextmanager
def reporting(name: str, bucket: str, reasons: list[str]) -> Iterator[None]:
    """Adds a failure to `reasons`, so that the other settings are still copied."""
    try:
        yield
    except Stopped:
        raise
    except ClientError as error:
        reasons.append(f"setting {name}: {str(error).removeprefix(f'{bucket}: ')}")


def _digest(value: str) -> str:
    return hashlib.sha256(value.encode("utf-8", "surrogateescape")).hexdigest() if value else ""
