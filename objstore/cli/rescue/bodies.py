"""The content that a client would get for an object: links are followed, and the segments of large objects are joined.

See "Manifests, symlinks and versions" in doc/formats/objects.md.
"""

import base64
import io
import json
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, BinaryIO, NamedTuple
from urllib.parse import unquote

from objstore.cli.rescue.catalog import FoundObject, NotRescued, RescueCatalog
from objstore.cli.rescue.stored_bodies import copy_stored, stored_etag, stored_size
from objstore.core.entries import BODY_OF
from objstore.core.names import RESERVED
from objstore.core.stubs import Stub
from objstore.core.version_names import inverted_id
from objstore.core.wire.fragments import is_fragment_header
from objstore.storage.metadata_merge import MANIFEST

_SYSMETA = "x-object-sysmeta-"
_ENCRYPTED, _LINK = _SYSMETA + "crypto-body-meta", _SYSMETA + "symlink-target"
_SLO_ETAG, _STATIC = _SYSMETA + "slo-etag", "x-static-large-object"
_DEPTH_MAX = 16
"""The limit for links and nested manifests, which ends loops. The proxy's limits are lower."""
_MANIFEST_BYTES_MAX = 64 << 20


class _Part(NamedTuple):
    """A range of a segment, or bytes that the manifest contains."""

    source: FoundObject | bytes
    window: range


class ObjectBodies:
    """All methods raise NotRescued."""

    def __init__(self, catalog: RescueCatalog) -> None:
        self._catalog = catalog

    def followed(self, found: FoundObject) -> FoundObject:
        """Returns the object to which a link or a restored version leads, or the object itself, with its body."""
        for _ in range(_DEPTH_MAX):
            if BODY_OF in found.headers:
                key = found.path.rpartition(RESERVED)[0]
                found = self._required(
                    f"{key}{RESERVED}{inverted_id(found.headers[BODY_OF])}", "the version with its body"
                )
            if _LINK not in found.headers:
                return self._with_body(found)
            account = _unquoted(found.headers.get(f"{_LINK}-account", "")) or _account(found)
            found = self._required(f"/{account}/{_unquoted(found.headers[_LINK])}", "the target of its link")
        raise NotRescued("its links form a loop")

    def size(self, found: FoundObject, depth: int = 0) -> int:
        parts = self._parts(found, depth)
        return stored_size(found) if parts is None else sum(len(part.window) for part in parts)

    def copy(self, found: FoundObject, window: range, out: BinaryIO, depth: int = 0) -> None:
        """Appends a range of the content to `out`, and raises OSError for an error of `out`."""
        parts = self._parts(found, depth)
        if parts is None:
            copy_stored(found, window, out)
            return
        position = 0
        for source, whole in parts:
            wanted = whole[max(0, window.start - position) : max(0, window.stop - position)]
            position += len(whole)
            if isinstance(source, bytes):
                out.write(source[wanted.start : wanted.stop])
            elif wanted:
                try:
                    self.copy(source, wanted, out, depth + 1)
                except NotRescued as error:
                    raise NotRescued(f"a segment: {error}" if depth == 0 else str(error)) from None

    def _with_body(self, found: FoundObject) -> FoundObject:
        stub = Stub.of(found.headers)
        if stub is None:
            return found
        _, account, container, obj = found.path.split("/", 3)
        path = "/" + "/".join(stub.body((account, container, obj)))
        body = self._required(path, f"its body in the storage class {stub.storage_class}")
        own = {name: value for name, value in found.headers.items() if not is_fragment_header(name)}
        described = {name: value for name, value in body.headers.items() if name != "content-type"}
        return replace(found, headers=own | described, copies=body.copies, is_committed=body.is_committed)

    def _parts(self, found: FoundObject, depth: int) -> Iterator[_Part] | None:
        """Returns the parts of a large object, or None for an ordinary one."""
        if _ENCRYPTED in found.headers:
            raise NotRescued("it is encrypted")
        if depth > _DEPTH_MAX:
            raise NotRescued("its manifests form a loop")
        if found.headers.get(_STATIC, "").lower() == "true":
            return self._listed(found, depth)
        return self._by_prefix(found, depth) if found.headers.get(MANIFEST) else None

    def _listed(self, manifest: FoundObject, depth: int) -> Iterator[_Part]:
        body = io.BytesIO()
        copy_stored(manifest, range(_MANIFEST_BYTES_MAX), body)
        try:
            for entry in json.loads(body.getvalue()):
                yield self._listed_part(_account(manifest), entry, depth)
        except ValueError, KeyError, TypeError, RecursionError:
            raise NotRescued("its manifest is invalid") from None

    def _listed_part(self, account: str, entry: Any, depth: int) -> _Part:
        """`entry` is unchecked JSON."""
        if "data" in entry:
            data = base64.b64decode(entry["data"])
            return _Part(data, range(len(data)))
        segment = self.followed(self._required(f"/{account}/{str(entry['name']).removeprefix('/')}", "a segment"))
        size = self.size(segment, depth + 1)
        # Old static large objects do not store their ETag, and dynamic ones have none that could be compared.
        is_large = _STATIC in segment.headers or MANIFEST in segment.headers
        etag = segment.headers.get(_SLO_ETAG) if is_large else stored_etag(segment)
        if size != int(entry["bytes"]) or etag not in (None, str(entry["hash"]).strip('"')):
            raise NotRescued("a segment has been replaced")
        first, _, last = str(entry.get("range") or f"0-{size}").partition("-")
        return _Part(segment, range(size)[int(first) : int(last) + 1])

    def _by_prefix(self, manifest: FoundObject, depth: int) -> Iterator[_Part]:
        for path in self._catalog.keys(f"/{_account(manifest)}/{_unquoted(manifest.headers[MANIFEST])}"):
            if (found := self._catalog.current(path)) is None:
                continue
            segment = self.followed(found)
            # A manifest among the segments, such as this one, contributes its own body.
            segment = replace(segment, headers={**segment.headers, MANIFEST: ""})
            yield _Part(segment, range(self.size(segment, depth + 1)))

    def _required(self, path: str, what: str) -> FoundObject:
        found = self._catalog.current(path)
        if found is None:
            raise NotRescued(f"{what} is deleted, or on none of the given drives")
        return found


def _account(found: FoundObject) -> str:
    return found.path.split("/")[1]


def _unquoted(value: str) -> str:
    return unquote(value.encode("latin-1", "replace"), errors="replace")
