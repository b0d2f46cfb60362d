"""Gives a bucket whose versions are links the native format. See "The upgrade" in doc/formats/entries.md.

One change of its settings makes the bucket native, and marks it as one with kept keys. Each key that has an old form is
refused to everyone else from then on (proxy/adapter/kept_keys.py), so no client has to be waited for. The keys are then
converted independently of each other (linked_keys.py), and the mark is removed when none is left.
"""

import json
import logging
from base64 import b64decode
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from itertools import batched, groupby
from typing import NamedTuple

from objstore.core.entries import HAS_ENTRIES, HAS_KEPT_KEYS, HAS_LINKS, WAS_UPGRADED
from objstore.core.errors import BadRequest, DomainError
from objstore.core.format_conversion import CONVERSION
from objstore.core.info import ContainerInfo
from objstore.core.listing import OF_VERSIONS
from objstore.core.names import RESERVED, ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import parse_id, parse_version_name
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import WSGIApp
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse
from objstore.migrate.upgrade.forms import post_sysmeta
from objstore.migrate.upgrade.kept_keys import KeptKey
from objstore.migrate.upgrade.linked_keys import LinkedKey, give_up, old_rows
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.kept_keys import hidden_of
from objstore.proxy.adapter.request import ObjectRequest, as_call
from objstore.proxy.object_layer.kept_keys import version_of_row
from objstore.proxy.object_layer.service import ObjectService
from objstore.runtime.concurrency.bounded_map import bounded_map

REQUESTS_AT_ONCE = 32
_BATCH_KEYS = 1024
_HEARTBEAT = "objstore-conversion-heartbeat"
_log = logging.getLogger("objstore.upgrade")


def needs_conversion(info: ContainerInfo) -> bool:
    """Returns whether convert_versions() has work to do in a bucket."""
    return info.has_kept_keys or _is_converting(info)


def convert_versions(app: WSGIApp, account: str, bucket: str, on_progress: Callable[[int, int], None]) -> list[KeptKey]:
    """Converts a bucket, and returns the keys that it could not. A later call continues with these.

    The first call needs a store without clients, and later ones do not. Raises DomainError if the bucket is unavailable
    or is being moved.

    app: An internal pipeline with the filters versioned_writes and symlink, which decrypts.
    on_progress: It gets the number and the bytes of the versions that have just been converted.
    """
    path = ClientPath("v1", account, bucket)
    store = _store_of(app, path)
    if not needs_conversion(info := store.info(path)):
        return []
    if info.is_moving:
        raise StoreUnavailable("The bucket is being moved to another storage policy, which has to end first.")
    _make_native(store, path, info)
    converter = _Converter(store, path, on_progress)
    converter.convert_listed()
    kept = converter.convert_remaining()
    if not kept:
        _finish(store, path)
    return [KeptKey(account, bucket, key, reason) for key, reason in sorted(kept.items())]


def give_up_version(app: WSGIApp, account: str, bucket: str, key: str, version_id: str) -> None:
    """Removes a kept key's version whose encryption key is lost for good, even if it is locked. Raises DomainError.

    A readable version is refused. No deletion is replicated. convert_versions() then continues with the key, and makes
    the previous version current if this one was.
    """
    path, at = ClientPath("v1", account, bucket), parse_id(version_id)
    store = _store_of(app, path)
    if at is None or not store.info(path).has_kept_keys:
        raise BadRequest(f"{key!r} has no version {version_id} that awaits its conversion.")
    give_up(store, path._replace(obj=key), at)


class _Converter(NamedTuple):
    store: BoundStore
    bucket: ClientPath
    on_progress: Callable[[int, int], None]

    def convert_listed(self) -> dict[str, str]:
        """Converts the keys that the hidden container lists. Returns the reason for each that has failed."""
        rows = self.store.rows(hidden_of(self.bucket), RESERVED)
        grouped = groupby(rows, lambda row: (parse_version_name(row["name"]) or ("", ""))[0])
        return self._convert(
            LinkedKey(self.store, self.bucket._replace(obj=key), [*own]) for key, own in grouped if key
        )

    def convert_remaining(self) -> dict[str, str]:
        """Tries the failed keys again, and converts the links whose versions are not listed."""
        failed = self.convert_listed()
        rows = self.store.rows(self.bucket, "", more={OF_VERSIONS: "true"})
        names = (row["name"] for row in rows if version_of_row(row, self.bucket.container or ""))
        keys = (self.bucket._replace(obj=name) for name in names if name not in failed)
        return failed | self._convert(LinkedKey(self.store, key, old_rows(self.store, key), True) for key in keys)

    def _convert(self, keys: Iterator[LinkedKey]) -> dict[str, str]:
        """Converts several keys at once, except that one with many versions has all the requests to itself."""
        failed: dict[str, str] = {}
        for batch in batched(keys, _BATCH_KEYS, strict=False):
            few = [key for key in batch if len(key.rows) <= REQUESTS_AT_ONCE]
            many = [key for key in batch if len(key.rows) > REQUESTS_AT_ONCE]
            width = max(1, REQUESTS_AT_ONCE // max(1, len(few)))
            reasons = bounded_map(REQUESTS_AT_ONCE, partial(self._failure, width=width), few)
            reasons += [self._failure(key, REQUESTS_AT_ONCE) for key in many]
            failed |= {key.path.obj or "": why for key, why in zip(few + many, reasons, strict=True) if why}
        return failed

    def _failure(self, key: LinkedKey, width: int) -> str:
        """Converts a key. Returns why that has failed, or ''."""
        try:
            key.convert(width)
        except DomainError as error:
            return " ".join(str(error).split()) or type(error).__name__
        except Exception as error:  # The job boundary: one key that cannot be interpreted must not stop the others.
            _log.exception("bucket=%r key=%r: the conversion has failed", self.bucket.container, key.path.obj)
            return f"Its conversion has failed with {error!r}."
        self.on_progress(len(key.rows), sum(row["bytes"] for row in key.rows))
        return ""


def _store_of(app: WSGIApp, bucket: ClientPath) -> BoundStore:
    """Returns the store behind the object layer, whose requests may reach kept keys."""
    found: list[BoundStore] = []

    def admit(objects: ObjectService, request: ObjectRequest) -> SubResponse:
        found.append(BoundStore.of(objects.store, request).converting())
        return request.respond(Response(HTTPStatus.NO_CONTENT))

    client = InternalClient(app, "objstore upgrade")
    response = client.request("HEAD", f"/v1/{bucket.account}/{bucket.container}", facts=as_call(admit))
    response.discard()
    if not found:
        raise StoreUnavailable(f"The bucket could not be read (status {response.status}).")
    return found[0]


def _make_native(store: BoundStore, bucket: ClientPath, info: ContainerInfo) -> None:
    """Drops the record of an online conversion too. What that has stored in either format is examined key by key."""
    if info.has_kept_keys and not info.has_links:
        return
    wanted: Mapping[str, str] = {HAS_ENTRIES: "true", HAS_KEPT_KEYS: "true", WAS_UPGRADED: "true", HAS_LINKS: ""}
    stamp = None
    if CONVERSION in info.sysmeta:  # Its timestamp may be ahead of the clock.
        stamp = store.first_time_after(_conversion_record(info)[0])
        wanted = {**wanted, CONVERSION: "", _HEARTBEAT: ""}
    post_sysmeta(store.using_reserve(), bucket, wanted, stamp)
    now = store.info(bucket)
    if not now.has_versions or now.has_links or _is_converting(now):
        raise StoreUnavailable("The bucket's settings are later than the clock, and could not be changed.")


def _is_converting(info: ContainerInfo) -> bool:
    """Returns whether `objstore bucket convert` of release 0.5 or 0.6 has left the bucket unfinished."""
    return CONVERSION in info.sysmeta and _conversion_record(info)[1] != "finished"


def _conversion_record(info: ContainerInfo) -> tuple[Timestamp, str]:
    """Returns the timestamp and the phase of that command's record."""
    ticks, phase = json.loads(b64decode(info.sysmeta[CONVERSION]))[2:4]
    return Timestamp(ticks), phase


def _finish(store: BoundStore, bucket: ClientPath) -> None:
    status = store.to_container("DELETE", hidden_of(bucket)).status
    if status == HTTPStatus.CONFLICT:
        if any(parse_version_name(row["name"]) for row in store.rows(hidden_of(bucket), RESERVED)):
            raise StoreUnavailable("Further versions have appeared in the bucket's listing during its conversion.")
        _log.warning("bucket=%r: the container of its old versions could not be deleted", bucket.container)
    elif status >= HTTPStatus.MULTIPLE_CHOICES and status != HTTPStatus.NOT_FOUND:
        raise StoreUnavailable(f"The container of the old versions could not be deleted (status {status}).")
    post_sysmeta(store.using_reserve(), bucket, {HAS_KEPT_KEYS: ""})
