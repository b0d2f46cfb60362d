"""The keys of a bucket that a move has left in MinIO's files, without a damage marker for each. Pure.

A gap takes no space, so it also works on a full drive. In it, a key of which the store knows nothing may exist. See
doc/formats/takeover.md.
"""

from collections.abc import Mapping
from typing import NamedTuple, Self
from urllib.parse import quote, unquote

IMPORT_GAP = "objstore-import-gap"
"""The system metadata of a bucket with a gap: `/PREFIX` for each prefix, and `settings`, separated by spaces."""
_SETTINGS = "settings"
_LENGTH_MAX = 1000


class ImportGap(NamedTuple):
    """prefixes: Those of the keys that may be missing. The empty prefix is the whole bucket.
    lacks_settings: The bucket's settings have yet to be copied.
    """

    prefixes: tuple[str, ...] = ()
    lacks_settings: bool = False

    @classmethod
    def parse(cls, text: str) -> Self:
        words = text.split()
        return cls(tuple(unquote(each[1:]) for each in words if each.startswith("/")), _SETTINGS in words)

    @classmethod
    def of(cls, sysmeta: Mapping[str, str]) -> Self:
        return cls.parse(sysmeta.get(IMPORT_GAP, ""))

    @property
    def text(self) -> str:
        """The stored form, which is empty without a gap. Too many prefixes become the whole bucket."""
        prefixes = " ".join(f"/{quote(each)}" for each in self.prefixes)
        return f"{prefixes if len(prefixes) <= _LENGTH_MAX else '/'} {_SETTINGS * self.lacks_settings}".strip()

    def covers(self, key: str) -> bool:
        return key.startswith(self.prefixes)

    def overlaps(self, prefix: str, after: str, before: str) -> bool:
        """Returns whether a missing key may have a prefix and lie between two names. `before` may be '' for no end."""
        shared = (max(each, prefix) for each in self.prefixes if each.startswith(prefix) or prefix.startswith(each))
        return any((not before or each < before) and after[: len(each)] <= each for each in shared)
