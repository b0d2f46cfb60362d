"""Turns a PUT, POST or DELETE in a bucket with entries into writes of single entries.

    request   for a key                                       for an entry, which its path names
    PUT       adds a version, or else the null entry          stores it as a plain object, with no check of its key
    POST      changes the current entry                       changes it
    DELETE    adds a delete marker                            removes it

The Swift API and expiry can leave a key without a current object although it has versions. The latest one then has the
header HIDDEN. A DELETE with `leaves_key_absent` does that instead of adding a marker, or before it removes the latest
entry. Any other removal takes that header from the entry below it, which may then become current.
"""

import os
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus

from objstore.backend.consistency.conflicts import (
    REREADS,
)
from objstore.backend.consistency.entry_quorum import Position
from objstore.core.bucket_replication.rules import REPLICATION
from objstore.core.entries import HIDDEN, HIDES_VERSIONS, entry_id, null_name, null_position
from objstore.core.http.conditional import WRITE_CONDITIONS
from objstore.core.http.headers import environ_key
from objstore.core.imported_ids import IMPORTED_ID
from objstore.core.names import RESERVED
from objstore.core.replicas import METADATA_CHANGED
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import (
    DELETED_PARAMETER,
    DELETED_TYPE,
    EXPIRED_PARAMETER,
    NONCE,
    NULL,
    VERSION_ID,
)
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.container_update import ROW_ETAG
from objstore.core.wire.entries import CURRENT_ID, KEY_PROMISE
from objstore.core.wire.object_change import READ_VERSION, if_delete_at
from objstore.core.wire.object_read import CHANGED, ETAG_IS_AT, OPEN_EXPIRED, WRITTEN
from objstore.http.status import is_success
from objstore.http.wsgi.environ import CONDITION, ENTRY_TERMS, EntryTerms, Environ
from objstore.http.wsgi.free_space import USES_RESERVE_KEY
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import BytesInput
from objstore.proxy.authz.original_time import take_original_time
from objstore.proxy.authz.removal import KEEPS_CONTENT, REMOVAL_HEADER, expected_refusal
from objstore.proxy.server.entries.reads import LatestRead
from objstore.proxy.server.entries.survey import EntriesUnavailable, name_at
from objstore.proxy.server.handlers.entry_additions import key_promises, key_reader
from objstore.proxy.server.handlers.object_acls import set_flag
from objstore.proxy.server.handlers.object_change import Addition, ObjectChange, ObjectChanges
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.policy_types.interface import ObjectReadResult
from objstore.proxy.server.responses import failure
from objstore.proxy.server.services import Services
from objstore.proxy.server.write.timestamps import timestamp_after

_NO_TERMS = EntryTerms()
_VERSION_ID = VERSION_ID.lower()
_NONCE_KEY = environ_key(NONCE)
_CONDITION_KEYS = frozenset(environ_key(name) for name in (*WRITE_CONDITIONS, ETAG_IS_AT))
_OF_A_MARKER = _CONDITION_KEYS | {environ_key(IMPORTED_ID), environ_key(ROW_ETAG)}
_OF_THE_CALLER = ("HTTP_HOST", "HTTP_X_BACKEND_USE_REPLICATION_NETWORK", "HTTP_X_BACKEND_ALLOW_RESERVED_NAMES")
_NOT_POSTED = ("x-object-sysmeta-", "x-backend-", "x-delete-at", "x-timestamp", "content-length", "etag", "x-objstore-")


@dataclass(frozen=True, slots=True)
class KeyWrites:
    """The writes of one worker. The three functions execute the write of a single name, or an addition."""

    services: Services
    infos: InfoCache
    changes: ObjectChanges
    put_object: Callable[[ObjectChange, int | None], Response]
    post_object: Callable[[ObjectChange], Response]
    delete_object: Callable[[ObjectChange], Response]

    def put(self, change: ObjectChange, length: int | None) -> Response:
        addition = self._addition(change)
        if isinstance(addition, Response):
            return addition
        return self._add(change, addition, length)

    def post(self, change: ObjectChange) -> Response:
        try:
            for _ in range(REREADS):
                latest = self._latest(change)
                if not latest.exists(self.services.clock.now()):
                    return failure(HTTPStatus.NOT_FOUND)
                if change.request.header(READ_VERSION) not in (None, latest.id):
                    return failure(HTTPStatus.CONFLICT)
                response = self.post_object(self._of_entry(change, latest.position, dict(change.request.environ)))
                if response.status != HTTPStatus.NOT_FOUND:
                    response.headers[_VERSION_ID] = latest.id
                    return response
        except EntriesUnavailable:
            pass
        return failure(HTTPStatus.SERVICE_UNAVAILABLE)

    def delete(self, change: ObjectChange, *, names_entry: bool) -> Response:
        terms: EntryTerms = change.request.environ.get(ENTRY_TERMS, _NO_TERMS)
        try:
            if (expiry_s := if_delete_at(change.request.header)) is not None:
                if change.own_timestamp is not None:
                    return self._expire(change, expiry_s)
                if not names_entry and self._latest(change).found.headers.get("x-delete-at") != str(expiry_s):
                    return failure(HTTPStatus.PRECONDITION_FAILED)
            if not terms.leaves_key_absent:
                return self._remove_for_successor(change) if names_entry else self._add_marker(change, terms)
            return self._remove_without_successor(change) if names_entry else self._unlink(change)
        except EntriesUnavailable:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)

    # Adding entries

    def _addition(self, change: ObjectChange) -> Addition | Response:
        original = take_original_time(change.request, change.stamp)
        if isinstance(original, Response):
            return original
        terms: EntryTerms = change.request.environ.get(ENTRY_TERMS, _NO_TERMS)
        if change.container.keeps_versions or terms.is_version:
            return Addition(False, original, terms.id)
        return Addition(True, original, change.own_timestamp)

    def _add(self, change: ObjectChange, addition: Addition, length: int | None) -> Response:
        environ = change.request.environ
        if environ.pop("HTTP_X_TIMESTAMP", None) is not None:
            change = change._replace(stamp=self.services.clock.now())
        if not addition.is_null:
            environ[_NONCE_KEY] = os.urandom(4).hex()
        response = self.put_object(change._replace(addition=addition), length)
        if response.status == HTTPStatus.CREATED:
            response.headers[_VERSION_ID] = NULL if addition.is_null else response.headers[CHANGED]
        elif response.status == HTTPStatus.CONFLICT and addition.is_null and addition.fixed is not None:
            return page(HTTPStatus.ACCEPTED, "The request is accepted for processing.")  # As for a plain object.
        return response

    def _add_marker(self, change: ObjectChange, terms: EntryTerms) -> Response:
        addition = self._addition(change)
        if isinstance(addition, Response):
            return addition
        put = _without_headers(change.request.environ, "PUT", _OF_A_MARKER) | {USES_RESERVE_KEY: "true"}
        put["CONTENT_TYPE"] = DELETED_TYPE + DELETED_PARAMETER + (EXPIRED_PARAMETER if terms.is_expiry else "")
        if addition.is_null:
            put[environ_key(HIDDEN)] = "true"  # Its row may be the first by which a database learns of entries.
        response = self._add(change._replace(request=Request(put)), addition._replace(fixed=None), 0)
        if response.status != HTTPStatus.CREATED:
            return response
        kept = {name: value for name, value in response.headers.items() if name not in ("etag", "last-modified")}
        return Response(HTTPStatus.NO_CONTENT, kept)

    # Removing entries

    def _remove(self, change: ObjectChange) -> Response:
        text = entry_id(change.names[2])
        if text is not None and Timestamp.parse(text) >= change.stamp and change.own_timestamp is None:
            # The tombstone of an id that no write has had would push all later ids of the key into the future.
            if CHANGED not in self._stored(change).headers:
                return failure(HTTPStatus.NOT_FOUND)
            change = change._replace(stamp=timestamp_after(self.services.clock, Timestamp.parse(text)))
        for _ in range(REREADS):
            response = self.delete_object(change._replace(is_keyed=True))
            if KEY_PROMISE not in response.headers:
                return response
            for promises in key_promises(self.services, self.changes, change):
                promises.resolve()
        raise EntriesUnavailable

    def _remove_for_successor(self, change: ObjectChange) -> Response:
        """Removes an entry. If it is the latest one, the previous version becomes current."""
        if HIDES_VERSIONS in change.container.sysmeta and (found := self._stored(change)).is_found:
            text = entry_id(change.names[2])
            ticks = (Timestamp.parse(text) if text else null_position(timestamp_in(found.headers, WRITTEN))).ticks
            self._hide_previous(change, Position(ticks, text is not None), is_hidden=False)
        return self._remove(change)

    def _remove_without_successor(self, change: ObjectChange) -> Response:
        """Removes an entry. If it is the latest one, the previous version does not become current."""
        latest = self._latest(change)
        if latest.position.ticks and name_at(change.key, latest.position) == change.names[2]:
            if (refused := expected_refusal(_naming_entry(change))) is not None:
                return refused
            self._hide_previous(change, latest.position, is_hidden=True)
            return self._remove(change)
        response = self._remove(change)
        if latest.exists(self.services.clock.now()):
            response.headers[CURRENT_ID] = latest.id
        return response

    def _unlink(self, change: ObjectChange) -> Response:
        """Deletes the current object if it is the null entry, and otherwise hides it."""
        for _ in range(REREADS):
            latest = self._latest(change)
            if not latest.exists(None):
                is_conditional = change.request.header("if-match") is not None
                return failure(HTTPStatus.PRECONDITION_FAILED if is_conditional else HTTPStatus.NOT_FOUND)
            if change.own_timestamp is not None and latest.position.ticks >= change.stamp.ticks:
                return failure(HTTPStatus.CONFLICT)
            if not latest.position.is_version:
                return self._remove_without_successor(change)
            status = self._hiding(
                change, latest.position, latest.found, change.stamp.normal, keeps_conditions=True
            ).status
            if status not in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT):
                return Response(HTTPStatus.NO_CONTENT) if is_success(status) else failure(status)
        raise EntriesUnavailable

    def _expire(self, change: ObjectChange, expiry_s: int) -> Response:
        """Executes the expirer's DELETE. Only the current object expires, and only the null entry is then removed.

        Any other entry loses its expiry time. The response is then 409, as for an object that has been overwritten.
        """
        for _ in range(REREADS):
            found, latest = self._stored(change), self._latest(change)
            if not found.is_found:
                # The expirer repeats its own DELETE to send the row again.
                is_repeated = timestamp_in(found.headers, CHANGED) == change.stamp
                return self._remove(change) if is_repeated else failure(HTTPStatus.NOT_FOUND)
            if found.headers.get("x-delete-at") != str(expiry_s):
                return failure(HTTPStatus.PRECONDITION_FAILED)
            text = entry_id(change.names[2])
            position = Position() if text is None else Position(Timestamp.parse(text).ticks, True)
            is_current = latest.position.ticks > 0 and name_at(change.key, latest.position) == change.names[2]
            if is_current and text is None:
                response = self._remove_without_successor(change)
                if REMOVAL_HEADER not in response.headers:
                    return response
            if is_current and not found.headers.get(HIDDEN) and REPLICATION in change.container.sysmeta:
                self._add_expiry_marker(change, latest, expiry_s)
                continue
            is_shown = (is_current or self._has_expiry_marker(change, latest)) and not found.headers.get(HIDDEN)
            if self._hide(change, position, found, change.stamp.normal if is_shown else found.headers.get(HIDDEN, "")):
                return Response(HTTPStatus.NO_CONTENT) if is_shown else failure(HTTPStatus.CONFLICT)
        raise EntriesUnavailable

    def _add_expiry_marker(self, change: ObjectChange, expired: LatestRead, expiry_s: int) -> None:
        """Adds a marker unless the key has changed. A second site gets that marker, but not the header HIDDEN."""

        def refusal() -> Response | None:
            latest = self._latest(change)
            is_same = latest.position == expired.position and latest.found.headers.get("x-delete-at") == str(expiry_s)
            return None if is_same else failure(HTTPStatus.PRECONDITION_FAILED)

        terms = EntryTerms(is_expiry=True, is_version=True)
        environ = _without_headers(change.request.environ, "DELETE", frozenset())
        request = Request(environ | {CONDITION: refusal, ENTRY_TERMS: terms})
        of_key = self.changes.of_name(change, change.key)._replace(request=request, stamp=self.services.clock.now())
        if self._add_marker(of_key, terms).status not in (HTTPStatus.NO_CONTENT, HTTPStatus.PRECONDITION_FAILED):
            raise EntriesUnavailable

    def _has_expiry_marker(self, change: ObjectChange, latest: LatestRead) -> bool:
        """Returns whether the latest entry is the marker of an expiry, directly above the entry that `change` names."""
        if EXPIRED_PARAMETER not in latest.found.headers.get("content-type", ""):
            return False
        previous = key_reader(self.services, change).previous(latest.position)
        return previous.position.ticks > 0 and name_at(change.key, previous.position) == change.names[2]

    # Hiding entries

    def _hide_previous(self, change: ObjectChange, position: Position, *, is_hidden: bool) -> None:
        for _ in range(REREADS):
            previous = key_reader(self.services, change).previous(position)
            found = previous.found
            if not found.is_found or bool(found.headers.get(HIDDEN)) == is_hidden or previous.is_marker:
                return
            if self._hide(change, previous.position, found, change.stamp.normal if is_hidden else ""):
                return
        raise EntriesUnavailable

    def _hide(self, change: ObjectChange, position: Position, found: ObjectReadResult, hidden: str) -> bool:
        """Ends the expiry of an entry, and sets its header HIDDEN. Returns False if it has changed since `found`."""
        status = self._hiding(change, position, found, hidden).status
        if not is_success(status) and status not in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT):
            raise EntriesUnavailable
        return is_success(status)

    def _hiding(
        self,
        change: ObjectChange,
        position: Position,
        found: ObjectReadResult,
        hidden: str,
        *,
        keeps_conditions: bool = False,
    ) -> Response:
        """Repeats the stored metadata in a conditional POST. The content type is repeated too, to renew the row."""
        if hidden and HIDES_VERSIONS not in change.container.sysmeta:
            if refused := set_flag(self.services, self.infos, change.request.environ, change.names[:2], HIDES_VERSIONS):
                return refused
        changed = timestamp_in(found.headers, CHANGED)
        post = _without_headers(change.request.environ, "POST", _CONDITION_KEYS if keeps_conditions else frozenset())
        posted = {name: value for name, value in found.headers.items() if not name.startswith(_NOT_POSTED)}
        posted = {
            METADATA_CHANGED: changed.normal,
            **posted,
            OPEN_EXPIRED: "true",
            HIDDEN: hidden,
        }
        post |= {environ_key(name): value for name, value in posted.items()}
        stamp = Timestamp(changed.ticks + 1)
        post |= {"HTTP_X_TIMESTAMP": stamp.internal, CONDITION: lambda: None, KEEPS_CONTENT: True}
        return self.post_object(self._of_entry(change._replace(stamp=stamp, expires=None), position, post))

    # Reading

    def _latest(self, change: ObjectChange) -> LatestRead:
        latest = key_reader(self.services, change).stored()
        if self.changes.has_missed_move(change):  # A later entry may have left the policy.
            raise EntriesUnavailable
        return latest

    def _stored(self, change: ObjectChange) -> ObjectReadResult:
        reader = key_reader(self.services, change)
        found = reader.read_entry(change.names[2], "HEAD", reader.headers(), is_agreed=True)
        if not found.is_found and found.status != HTTPStatus.NOT_FOUND:
            raise EntriesUnavailable
        return found

    def _of_entry(self, change: ObjectChange, position: Position, environ: Environ) -> ObjectChange:
        return self.changes.of_name(change, name_at(change.key, position))._replace(request=Request(environ))


def _naming_entry(change: ObjectChange) -> Environ:
    """Returns the request with the path of the entry that it changes."""
    environ = change.request.environ
    return environ if RESERVED in environ["PATH_INFO"] else {**environ, "PATH_INFO": null_name(environ["PATH_INFO"])}


def _without_headers(environ: Environ, method: str, kept: frozenset[str]) -> Environ:
    """Returns a request without a body for the same caller, which has only the `kept` ones of the client's headers."""
    own = {
        key: value
        for key, value in environ.items()
        if not key.startswith(("HTTP_", "CONTENT_")) or key in kept or key in _OF_THE_CALLER
    }
    return own | {"REQUEST_METHOD": method, "CONTENT_LENGTH": "0", "wsgi.input": BytesInput()}
