"""The address of an object on a drive, and the valid forms of its parts."""

import re
from typing import NamedTuple

from objstore.core.hashing import SUFFIX_LENGTH

_SUFFIX = re.compile(r"[0-9a-f]{3}\Z")
_HASH = re.compile(r"[0-9a-f]{32}\Z")
_DIGITS_MAX = 10


class ObjectAddress(NamedTuple):
    """The address of one object on one drive. It does not imply that the drive is usable or that the object exists.

    device: The name of the drive.
    partition: The partition number, as the text in the request.
    hash_hex: The hash of the object's name.
    """

    device: str
    partition: str
    policy_index: int
    name: str
    hash_hex: str

    @property
    def suffix(self) -> str:
        return self.hash_hex[-SUFFIX_LENGTH:]

    @property
    def may_use_reserve(self) -> bool:
        return False

    @property
    def is_keyed(self) -> bool:
        return False


class DeletionAddress(ObjectAddress):
    """The address of an object that a deletion stores, such as a delete marker. It equals the plain address."""

    __slots__ = ()

    @property
    def may_use_reserve(self) -> bool:
        return True


class KeyedAddress(ObjectAddress):
    """The address of an entry that a client adds or removes, which is checked against its key (storage/keys.py)."""

    __slots__ = ()

    @property
    def is_keyed(self) -> bool:
        return True


class _KeyedDeletionAddress(KeyedAddress):
    __slots__ = ()

    @property
    def may_use_reserve(self) -> bool:
        return True


def with_reserve(address: ObjectAddress) -> ObjectAddress:
    """Returns the address for a write that may use the reserve, as a DeletionAddress does."""
    return _KeyedDeletionAddress(*address) if address.is_keyed else DeletionAddress(*address)


def is_partition(text: str) -> bool:
    """Returns whether a name is a partition number in canonical decimal form."""
    return text.isascii() and text.isdigit() and len(text) <= _DIGITS_MAX and str(int(text)) == text


def is_suffix(text: str) -> bool:
    return _SUFFIX.match(text) is not None


def is_hash(text: str) -> bool:
    return _HASH.match(text) is not None
