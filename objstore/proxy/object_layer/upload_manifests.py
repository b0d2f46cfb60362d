"""Reads from an object's manifest which parts of its upload it uses. The upload may have kept others."""

import json
from collections.abc import Iterator
from contextlib import closing

from objstore.core.names import ClientPath
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import StoreUnavailable

MANIFEST_FLAG = "x-static-large-object"
MANIFEST_BYTES_MAX = 8 << 20


def part_numbers(store: BoundStore, manifest: ClientPath, prefix: ClientPath) -> Iterator[int]:
    """Yields the numbers of the parts in a manifest and in its nested ones. Raises StoreUnavailable.

    prefix: The container of the upload, and the beginning that all its names share.
    """
    for name in _suffixes(store, manifest, prefix):
        nested = prefix._replace(obj=f"{prefix.obj}{name}")
        yield from map(int, [name] if name.isdecimal() else _suffixes(store, nested, prefix))


def _suffixes(store: BoundStore, manifest: ClientPath, prefix: ClientPath) -> list[str]:
    is_there, headers, response = store.open(manifest)
    with closing(response):
        is_manifest = is_there and MANIFEST_FLAG in headers
        names = [each["name"] for each in json.loads(response.read(MANIFEST_BYTES_MAX))] if is_manifest else []
    start = f"/{prefix.container}/{prefix.obj}"
    if not is_manifest or not all(name.startswith(start) for name in names):
        raise StoreUnavailable("The object was changed while its parts were being listed.")
    return [name.removeprefix(start) for name in names]
