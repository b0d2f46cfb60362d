r"""The messages about a key whose versions are entries (core/entries.py). Pure. See doc/formats/entries.md.

A GET, HEAD or TIMES of the name `key\0` gets the response for the drive's latest committed entry, and this header:

    < X-Backend-Objstore-Key-Head: 1795232188.14071/3f9a      the entry's position, and the digest of the tombstones
                                                              above it. `n` precedes the position of the null entry,
                                                              and `+` follows if a fragment above it is only prepared.

A GET with the following header gets a page of the drive's entries instead, as JSON:

    > X-Backend-Objstore-Entries-Below: 1795232190.00000      the page has the greatest ids below this one
    < X-Backend-Objstore-Entries-Below: 1795232190.00000      the body is that page, and not a client's object

A PROMISE of that name is given for the key. Its request repeats the head that the proxy has read:

    > X-Backend-Objstore-Key-Head                             409 if the drive has another one
    < X-Backend-Objstore-Prepared-Entries: 1795232189.00000   the positions of the prepared entries above it

A client's PUT or DELETE of an entry is checked against the whole key:

    > X-Backend-Objstore-Keyed: yes
    < 409  X-Backend-Timestamp                                for a PUT, the position that a retry must exceed
           X-Backend-Objstore-Key-Promise                     for a DELETE, the promise that must be resolved first
    < 201                                                     the row of a version is only kept as an async pending
    < X-Backend-Objstore-Removed-Marker: yes                  the DELETE has removed a delete marker
"""

import json
from collections.abc import Collection, Mapping
from enum import Enum
from typing import NamedTuple

from objstore.core.entries import entry_name
from objstore.core.errors import BadRequest
from objstore.core.timestamp import MAX_TICKS, Timestamp

KEY_HEAD = "x-backend-objstore-key-head"
ENTRIES_BELOW = "x-backend-objstore-entries-below"
PREPARED_ENTRIES = "x-backend-objstore-prepared-entries"
KEYED = "x-backend-objstore-keyed"
KEY_PROMISE = "x-backend-objstore-key-promise"
REMOVED_MARKER = "x-backend-objstore-removed-marker"
CURRENT_ID = "x-object-current-version-id"
"""In the Swift API's response to the deletion of a version, the id of the current one."""
ABOVE_ALL = Timestamp(MAX_TICKS)

_WHOLE_KEY = "%00"


class KeyHead(NamedTuple):
    """What decides the current entry of a key on one drive.

    position: The ticks of the position of the latest committed entry, or 0 if there is none.
    removed: The digest of the tombstones above it, which is 0 without any.
    is_unsettled: Whether it or a later entry has a fragment that is only prepared.
    """

    position: int = 0
    is_null: bool = False
    removed: int = 0
    is_unsettled: bool = False

    @classmethod
    def parse(cls, text: str) -> KeyHead:
        """Raises BadRequest."""
        position, _, removed = text.removeprefix("n").removesuffix("+").partition("/")
        try:
            return cls(Timestamp.parse(position).ticks, text[0] == "n", int(removed, 16), text[-1] == "+")
        except ValueError:
            raise BadRequest(f"{KEY_HEAD}: invalid value {text[:80]!r}") from None

    def dump(self) -> str:
        return f"{'n' * self.is_null}{Timestamp(self.position).normal}/{self.removed:x}{'+' * self.is_unsettled}"

    @property
    def settled(self) -> KeyHead:
        return self._replace(is_unsettled=False)

    def name_in(self, key: str) -> str:
        """Returns the name of the latest entry, or that of the null entry if there is none."""
        return key if self.is_null or not self.position else entry_name(key, Timestamp(self.position))


class EntryState(Enum):
    COMMITTED = "committed"
    PREPARED = "prepared"
    REMOVED = "removed"
    RECLAIMABLE = "reclaimable"
    """It was removed so long ago that other drives may have dropped the tombstone."""


class EntryPage(NamedTuple):
    """Some entries of a key on one drive. Positions are in ticks.

    states: The state of each id from `lowest` up to the page's upper bound that the drive has any record of.
    lowest: It is 0 if the drive has no lower id.
    null: The states of the null entry by position. Prepared fragments can give it several.
    greatest: The greatest position of any entry or tombstone, which grows with every new entry.
    """

    head: KeyHead
    states: Mapping[int, EntryState]
    lowest: int
    null: Mapping[int, EntryState]
    greatest: int

    def encode(self) -> bytes:
        states, null = ([(at, state.value) for at, state in each.items()] for each in (self.states, self.null))
        return json.dumps([self.head.dump(), states, self.lowest, null, self.greatest]).encode()

    @classmethod
    def decode(cls, data: bytes) -> EntryPage | None:
        """Returns None if the data is malformed."""
        try:
            head, listed, lowest, of_null, greatest = json.loads(data)
            states, null = ({int(at): EntryState(state) for at, state in each} for each in (listed, of_null))
            return cls(KeyHead.parse(head), states, int(lowest), null, int(greatest))
        except ValueError, TypeError, AttributeError, BadRequest:
            return None


def is_agreed_head(heads: Collection[str]) -> bool:
    """Returns whether the distinct values of KEY_HEAD in some responses leave no doubt about the latest entry."""
    return len(heads) == 1 and not any(each.endswith("+") for each in heads)


def is_whole_key(quoted_path: str) -> bool:
    """Returns whether the path of a backend request names a key as a whole."""
    return quoted_path.endswith(_WHOLE_KEY)


def path_of_latest(quoted_path: str, headers: Mapping[str, str]) -> str:
    """Returns the path of the entry that a response describes. It differs only if the request named a whole key."""
    if KEY_HEAD not in headers or not is_whole_key(quoted_path):
        return quoted_path
    name = KeyHead.parse(headers[KEY_HEAD]).name_in("")
    return quoted_path + name[1:] if name else quoted_path.removesuffix(_WHOLE_KEY)
