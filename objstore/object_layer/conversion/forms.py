"""Stores, verifies and removes the forms of versions. The filters encrypt each form for its own name."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from random import randrange
from typing import NamedTuple

from objstore.consistency.object_forms import in_generation
from objstore.core.entries import HIDDEN
from objstore.core.format_conversion import CONVERTED_OFFSET
from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath
from objstore.core.replicas import METADATA_CHANGED, postponed_tombstone
from objstore.core.row_etag import joined, split
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL_MARK, NULL_PARAMETER, NULL_WRITTEN, VERSION_LINK
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.contents import ExactCopy, WriteContent, mark_null
from objstore.object_access.copies import RestoredCopy
from objstore.object_access.errors import OperationRefused, StoreUnavailable
from objstore.object_access.links import OVERRIDE_ETAG
from objstore.object_access.order import Exactly
from objstore.object_access.request import info_of
from objstore.object_access.store import NameState, ObjectStore, WriteResult, Written, is_gone, written_time
from objstore.object_access.subrequests import internal_environ, path_of
from objstore.wire.object_read import OPEN_EXPIRED

_ROW_KEY = environ_key(OVERRIDE_ETAG)
_CIPHERTEXT = "x-object-sysmeta-crypto-body-meta"
_GENERATIONS = 1 << 12


class NewForm(NamedTuple):
    """A copy that the conversion makes.

    at: The id of the version, or None for the null entry.
    headers: Headers that it has besides those of the source.
    is_marked_null: It is a null version in Swift's format.
    restores: The id of the version of which it is a further copy, or None.
    """

    source: ClientPath
    target: ClientPath
    at: Timestamp | None
    headers: Mapping[str, str] = {}
    is_marked_null: bool = False
    restores: Timestamp | None = None


class FormWriter(NamedTuple):
    """The writes of one step. `now` is the time of its record, so that every proxy chooses the same tombstones."""

    store: ObjectStore
    environ: Environ
    now: Timestamp

    def head(self, name: ClientPath) -> NameState:
        return self.store.head(self.environ, name, if_expired=True)

    def copy(self, form: NewForm) -> bool:
        """Stores a form and reads it back. Returns False if its source is gone."""
        store, environ, before = self.store, self.environ, self.head(form.target)
        source = store.open(environ, form.source, if_expired=True)
        with closing(source.response):
            if not source.is_there:
                return False
            if _CIPHERTEXT in source.headers:
                raise _failure(form.source, "is encrypted, and the proxy cannot decrypt it")
            stamp = _stamp(form, source, before)
            content = _Form(form, source.response, stamp)
            self.check(form.target, store.write(environ, form.target, content, Exactly(stamp)))
        self.verify(form.source, form.target, source.headers["etag"].strip('"'))
        return True

    def verify(self, source: ClientPath, target: ClientPath, etag: str = "") -> None:
        """Reads a copy. Its source is read too unless the copy's MD5 is `etag`, which that of ciphertext is not."""
        if (md5 := self._md5(target)) is None or (md5 != etag and md5 != self._md5(source)):
            raise _failure(source, "differs from its copy")

    def _md5(self, name: ClientPath) -> str | None:
        found, digest = self.store.open(self.environ, name, if_expired=True), hashlib.md5(usedforsecurity=False)
        with closing(found.response):
            if not found.is_there or VERSION_LINK in found.headers:
                return None
            for piece in found.response.body:
                digest.update(piece)
        return digest.hexdigest()

    def has_expired(self, found: NameState) -> bool:
        return int(found.headers.get("x-delete-at") or 1 << 40) <= self.store.clock.now().seconds

    def set_flag(self, key: ClientPath, flag: str) -> None:
        if flag not in info_of(self.environ, key).sysmeta:
            post_sysmeta(self.store, self.environ, key, {flag: "true"})

    def put(self, name: ClientPath, content: WriteContent, stamp: Timestamp) -> None:
        self.check(name, self.store.write(self.environ, name, content, Exactly(stamp)))

    def hide(self, name: ClientPath) -> None:
        found = self.head(name)
        more = {HIDDEN: "true", "content-type": found.headers.get("content-type", ""), OPEN_EXPIRED: "true"}
        self.check(name, self.store.touch(self.environ, name, found, renews_row=True, more=more))

    def remove(self, name: ClientPath, after: Timestamp | None = None) -> None:
        """Leaves a tombstone that follows the name's last change and the time `after`."""
        ticks = max(self.now.ticks, self.head(name).changed.ticks + 1, after.ticks + 1 if after else 0)
        result = self.store.delete(self.environ, name, Exactly(Timestamp(ticks, CONVERTED_OFFSET)))
        if not is_gone(result) and self.head(name).is_there:
            raise _failure(name, f"could not be removed ({result})")

    def check(self, name: ClientPath, result: WriteResult) -> None:
        if not isinstance(result, Written):
            raise _failure(name, f"could not be stored ({result})")


def post_sysmeta(
    store: ObjectStore, environ: Environ, bucket: ClientPath, items: Mapping[str, str], stamp: Timestamp | None = None
) -> None:
    """Changes a bucket's system metadata, and returns when every proxy knows that."""
    headers = {f"x-container-sysmeta-{name}": value for name, value in items.items()}
    headers |= {"x-timestamp": stamp.internal} if stamp else {}
    response = store.forward(internal_environ(environ, "POST", path_of(bucket._replace(obj=None)), **headers))
    response.discard()
    if not response.is_success:
        raise StoreUnavailable(f"The bucket's metadata could not be changed (status {response.status}).")


def expiry_of(found: NameState) -> dict[str, str]:
    return {name: found.headers[name] for name in ("x-delete-at",) if name in found.headers}


def _stamp(form: NewForm, source: NameState, before: NameState) -> Timestamp:
    """Returns the timestamp of a form, which is that of its source's last change if the name allows that.

    As in a move, it has a generation, so that replication does not take it for a new write. That is random, because two
    proxies would encrypt it differently.
    """
    least = source.changed if form.restores is None else form.at
    stamp = Timestamp(max(least.ticks if least else 0, before.changed.ticks + 1))
    if form.at is None:
        stamp = postponed_tombstone(written_time(source.headers), stamp)
    return in_generation(stamp, 2 * randrange(1, _GENERATIONS))


@dataclass(frozen=True, slots=True)
class _Form:
    form: NewForm
    found: SubResponse
    stamp: Timestamp
    is_repeatable = False

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        form, headers = self.form, self.found.headers
        if form.restores is not None:
            put, written = RestoredCopy(self.found, form.restores).request(environ, name), form.at
        else:
            put, written = ExactCopy(self.found, expires=False).request(environ, name), written_time(headers)
            put.setdefault(environ_key(METADATA_CHANGED), Timestamp.parse(headers["x-timestamp"]).normal)
        put.pop(environ_key(NULL_MARK), None)
        put.pop(environ_key(NULL_WRITTEN), None)
        if _ROW_KEY in put:
            etag, parameters = split(put[_ROW_KEY])
            put[_ROW_KEY] = joined(etag, [pair for pair in parameters.items() if pair[0] != NULL_PARAMETER])
        if written is not None and written.ticks != self.stamp.ticks:
            put[environ_key(NULL_WRITTEN)] = written.normal
        if form.is_marked_null:
            mark_null(put, put["HTTP_ETAG"])
        return put | {environ_key(header): value for header, value in form.headers.items()}


def _failure(name: ClientPath, problem: str) -> OperationRefused:
    key = (name.obj or "").lstrip("\0").partition("\0")[0]
    return StoreUnavailable(f"A version of {key!r} {problem}.")
