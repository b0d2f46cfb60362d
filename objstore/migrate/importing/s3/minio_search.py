"""Finds the keys that MinIO's listings omit, by searching its drives through the route of `mc support inspect`.

That route returns the files that match a pattern, and each key is a folder with a file xl.meta. The files may contain
whole objects, so a pattern must not match the listed keys. Neighbouring keys with the same number of slashes share a
pattern for everything below them: the keys `2026/01/a` and `2026/02/b` need only `*/*/*/*/**/xl.meta`.
"""

import re
from collections.abc import Iterable, Iterator
from io import BytesIO
from itertools import batched, chain, groupby, pairwise, takewhile
from zipfile import BadZipFile, ZipFile

from objstore.migrate.importing.minio_admin import MinioAdmin, parsing
from objstore.runtime.minio_bodies import decrypt_with_enclosed_key

_KEYS_MAX = 10_000
"""The keys for one pattern. MinIO keeps their paths in memory, and responds only when it has visited them all."""
_METADATA, _OF_FOLDER, _FORMAT = "/xl.meta", "__XLDIR__", ".minio.sys/format.json"


def keys_below(admin: MinioAdmin, bucket: str, listed: Iterable[str]) -> Iterator[str]:
    """Yields the keys below the objects with these sorted keys, and possibly others. Raises ClientError."""
    for pattern in search_patterns(listed):
        body = admin.download("inspect-data", {"volume": bucket, "file": pattern})
        with parsing("the response to inspect-data"):
            yield from _keys_in(decrypt_with_enclosed_key(body), bucket)


def search_patterns(listed: Iterable[str]) -> Iterator[str]:
    """Yields patterns that together match the files of all keys below these sorted keys."""
    objects = (key for key in listed if not key.endswith("/"))  # MinIO keeps the key a/ beside the folder a.
    runs = (
        run
        for _, keys in groupby(objects, lambda key: key.count("/"))
        for run in batched(keys, _KEYS_MAX, strict=False)
    )
    before: tuple[str, ...] = ()
    for run, after in pairwise(chain(runs, [()])):
        others = (*before[-1:], *after[:1])
        for folders in dict.fromkeys(_folders(key, others) for key in run):
            yield f"{folders}/*/**{_METADATA}"
            if any("\\" in key for key in run):  # MinIO's ** skips every path with a backslash.
                yield f"{folders}/*{_METADATA}"
        before = run


def key_of_folder(path: str) -> str:
    return f"{path.removesuffix(_OF_FOLDER)}/" if path.endswith(_OF_FOLDER) else path


def _folders(key: str, others: Iterable[str]) -> str:
    """Returns a pattern for the key's folder, from its shortest prefix that none of the other keys has."""
    length = max((_common_length(key, other) + 1 for other in others), default=0)
    # MinIO takes a backslash for a slash, and would refuse a name that has been cut to one or two dots.
    prefix = re.sub(r"[*?[.]", r"[\g<0>]", key[:length]).replace("\\", "?")
    return prefix if length > len(key) else prefix + "*" + "/*" * key[length:].count("/")


def _common_length(first: str, second: str) -> int:
    return sum(1 for _ in takewhile(bool, map(str.__eq__, first, second, strict=False)))


def _keys_in(archive: bytes, bucket: str) -> set[str]:
    """The archive has DRIVE/BUCKET/KEY/xl.meta for each match, and the file of each drive's format."""
    try:
        with ZipFile(BytesIO(archive)) as files:
            names = files.namelist()
    except BadZipFile as error:
        raise ValueError from error
    drives = [name.removesuffix(_FORMAT) for name in names if name.endswith(_FORMAT)]
    found = set()
    for name in (name.removesuffix(_METADATA) for name in names if name.endswith(_METADATA)):
        starts = [len(f"{drive}{bucket}/") for drive in drives if name.startswith(f"{drive}{bucket}/")]
        start = starts[0] if starts else name.index(f"/{bucket}/") + len(f"/{bucket}/")
        found.add(key_of_folder(name[start:]))
    return found
