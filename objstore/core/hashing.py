"""The hash that places a name: the MD5 of its path between two cluster secrets. Its first bits are the partition.

The secrets must never change during the life of a cluster, because every stored path depends on them. See
doc/formats/names.md.
"""

import hashlib
from dataclasses import dataclass

from objstore.core.entries import entry_id, key_of, may_have_entries

SUFFIX_LENGTH = 3
WHOLE_KEY_TICKS = (1 << 50) - 1
"""Takes the place of an id in the hash of a key as a whole. It exceeds the ticks of every timestamp."""

_SUFFIX_BITS = 4 * SUFFIX_LENGTH
_KEY_BITS = ~(WHOLE_KEY_TICKS << _SUFFIX_BITS)


@dataclass(frozen=True, slots=True)
class HashSecrets:
    """The values of swift_hash_path_prefix and swift_hash_path_suffix, of which at least one is not empty."""

    prefix: bytes
    suffix: bytes

    def __post_init__(self) -> None:
        if not self.prefix and not self.suffix:
            raise ValueError("swift_hash_path_prefix and swift_hash_path_suffix are both empty")

    def digest(self, account: str, container: str | None = None, obj: str | None = None) -> bytes:
        """Returns the 16-byte digest that places an account, a container or an object."""
        path = f"/{account}"
        if container is not None:
            path = f"{path}/{container}"
            if obj is not None:
                if "\0" in obj and may_have_entries(account, container) and (key := key_of(obj)) != obj:
                    text = entry_id(obj)
                    ticks = WHOLE_KEY_TICKS if text is None else int(text.replace(".", ""))
                    return entry_digest(self.digest(account, container, key), ticks)
                path = f"{path}/{obj}"
        return hashlib.md5(
            self.prefix + path.encode("utf-8", "surrogateescape") + self.suffix, usedforsecurity=False
        ).digest()

    def hash_path(self, account: str, container: str | None = None, obj: str | None = None) -> str:
        """Returns the digest as 32 lower-case hex digits, which is the name of its directory."""
        return self.digest(account, container, obj).hex()


def entry_digest(digest: bytes, ticks: int) -> bytes:
    """Returns the digest of an entry, given that of its key or of another of its entries (core/entries.py).

    The id replaces the bits before the suffix, so a key's entries share their partition and their suffix.
    """
    return (int.from_bytes(digest) & _KEY_BITS | ticks << _SUFFIX_BITS).to_bytes(16)


def entry_ticks(digest: bytes) -> int:
    """Returns the id in the digest of an entry."""
    return int.from_bytes(digest[8:]) >> _SUFFIX_BITS & WHOLE_KEY_TICKS


def partition_of(digest: bytes, part_shift: int) -> int:
    """Returns the partition of a raw digest. `part_shift` is 32 minus the partition power."""
    return int.from_bytes(digest[:4], "big") >> part_shift


def suffix_of(hash_hex: str) -> str:
    """Returns the name of the directory between the partition and the hash directory."""
    return hash_hex[-SUFFIX_LENGTH:]
