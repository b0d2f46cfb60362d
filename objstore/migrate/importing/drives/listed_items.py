"""The list of the items that a partial import lacks, in the form in which the operator reads it. The module is pure.

    BUCKET/KEY: REASON
    BUCKET/KEY (version ID): REASON
    BUCKET/*: REASON                 the keys in the bucket's gap
    BUCKET: setting NAME: REASON
    BUCKET: REASON                   the whole bucket
    KIND NAME: REASON                an identity
    identities: REASON               all identities

A key may contain ': ', so a line is indexed by everything that could be its item.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable

from objstore.core.version_names import NULL
from objstore.migrate.importing.drives.quorum import UNKNOWN
from objstore.migrate.importing.drives.volume import UNLISTABLE
from objstore.migrate.importing.identities.entries import GROUP, POLICY, SERVICE_ACCOUNT, USER

ALL_KEYS = "*"
_END_OF_ITEM = re.compile(r"(?: \(version ([^ )]+)\))?: ")
_IDENTITIES = "identities"
_KINDS = tuple(f"{kind} " for kind in (POLICY, GROUP, USER, SERVICE_ACCOUNT))


class ListedItems:
    """An item that is taken leaves `lines`. It stays listed for the other methods, since a pass may be repeated.

    escape: Returns a name as the lines have it.
    """

    def __init__(self, lines: Iterable[str], escape: Callable[[str], str]) -> None:
        self.lines = dict.fromkeys(lines)
        self._escape = escape
        self._items = defaultdict[str, list[tuple[str, str]]](list)
        """The version and the line, by item."""
        self._folders: dict[str, str] = {}
        for line in self.lines:
            for end in _END_OF_ITEM.finditer(line):
                item, reason = line[: end.start()], line[end.end() :]
                if reason.startswith(UNLISTABLE):
                    self._folders[item.removesuffix("/") if item.endswith("//") else item] = line
                elif "/" in item or not reason.startswith("setting "):
                    self._items[item].append((end[1] or "", line))
        self._buckets_with_keys = {each.partition("/")[0] for each in (*self._items, *self._folders) if "/" in each}

    @property
    def has_identities(self) -> bool:
        return any(each == _IDENTITIES or each.startswith(_KINDS) for each in self._items)

    def has_keys_in(self, bucket: str) -> bool:
        return bucket in self._buckets_with_keys

    def has_lines_about(self, bucket: str) -> bool:
        """Returns whether any line about the bucket or its keys has not been taken."""
        return any(line.startswith((f"{bucket}/", f"{bucket}: ")) for line in self.lines)

    def has_key(self, bucket: str, key: str) -> bool:
        item = self._escape(f"{bucket}/{key}")
        return item in self._items or bool(self._lines_of_folders(item))

    def has_version(self, bucket: str, key: str, version_id: str) -> bool:
        """A line without a version may stand for any."""
        item = self._escape(f"{bucket}/{key}")
        is_named = any(version in ("", version_id) for version, _ in self._items.get(item, ()))
        return is_named or version_id == UNKNOWN or bool(self._lines_of_folders(item))

    def take_versions(self, bucket: str, key: str, version_ids: Iterable[str]) -> None:
        item, versions = self._escape(f"{bucket}/{key}"), {UNKNOWN, *version_ids} - {NULL}
        self._take([line for version, line in self._items.get(item, ()) if version in versions])
        self._take(self._lines_of_folders(item))

    def take_keys(self, bucket: str, keys: Iterable[str]) -> bool:
        """Returns whether any of them is listed."""
        items = (self._escape(f"{bucket}/{key}") for key in keys)
        return self._take([line for item in items for _, line in self._items.get(item, ())])

    def take_gap(self, bucket: str, *, has_settings: bool) -> None:
        """Takes the lines that stand for many keys of a bucket, and optionally those about the bucket itself."""
        self.take_keys(bucket, [ALL_KEYS])
        self._take([line for folder, line in self._folders.items() if folder.startswith(f"{bucket}/")])
        if has_settings:
            self._take([line for line in self.lines if line.startswith(f"{bucket}: ")])

    def take_bucket(self, bucket: str) -> bool:
        """Returns whether the bucket is listed as a whole."""
        return self._take([line for _, line in self._items.get(bucket, ())])

    def take_identity(self, kind: str, name: str) -> bool:
        """Returns whether an identity is listed."""
        items = _IDENTITIES, self._escape(f"{kind} {name}")
        return self._take([line for item in items for _, line in self._items.get(item, ())])

    def _lines_of_folders(self, item: str) -> list[str]:
        folders = (item[: at + 1] for at, character in enumerate(item) if character == "/")
        return [self._folders[each] for each in folders if each in self._folders]

    def _take(self, lines: list[str]) -> bool:
        for line in lines:
            self.lines.pop(line, None)
        return bool(lines)
