"""The entries of listings, whatever the size of their pages."""

from collections.abc import Iterable, Iterator, Mapping

from tests.model.spec.bucket import Bucket
from tests.model.spec.values import S3, Version


def objects(shown: Mapping[str, Version], api: str, prefix: str, delimiter: str, after: str) -> list[dict]:
    entries = ({"key": name, **content(version, api)} for name, version in shown.items() if name > after)
    return _selected(entries, prefix, delimiter)


def versions(bucket: Bucket, api: str, prefix: str, delimiter: str) -> list[dict]:
    """Each key's versions are listed from the newest to the oldest."""

    def entries() -> Iterator[dict]:
        for name, key in bucket.keys.items():
            for each in reversed(key.versions):
                entry = {
                    "key": name,
                    "id": each.id(api),
                    "is_latest": each is key.latest(api),
                    "is_marker": each.is_marker,
                }
                yield entry if each.is_marker else entry | content(each, api)

    return _selected(entries(), prefix, delimiter)


def content(version: Version, api: str) -> dict:
    """The Swift API has no classes, and another ETag for an object of several parts."""
    if api == S3:
        return {"size": version.size, "etag": version.etag, "storage_class": version.storage_class}
    return {"size": version.size} | ({} if version.part_sizes else {"etag": version.etag})


def _selected(entries: Iterable[dict], prefix: str, delimiter: str) -> list[dict]:
    found: list[dict] = []
    for entry in sorted(entries, key=lambda each: each["key"].encode()):
        if entry["key"].startswith(prefix):
            end = entry["key"].find(delimiter, len(prefix)) if delimiter else -1
            if end < 0:
                found.append(entry)
            elif (folder := {"key": entry["key"][: end + 1], "is_folder": True}) not in found:
                found.append(folder)
    return found
