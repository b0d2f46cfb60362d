"""Reads the old forms of versions, and stores and verifies their entries. The filters encrypt each for its name."""

import hashlib
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from random import randrange
from typing import NamedTuple

from objstore.backend.consistency.object_forms import in_generation
from objstore.core.entries import entry_id, key_of
from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath
from objstore.core.replicas import METADATA_CHANGED, postponed_tombstone
from objstore.core.row_etag import joined, split
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import (
    NULL,
    NULL_MARK,
    NULL_PARAMETER,
    NULL_WRITTEN,
    VERSION_LINK,
    is_deleted,
    is_plain_time,
    parse_version_name,
    version_name,
)
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.contents import ExactCopy
from objstore.proxy.adapter.copies import RestoredCopy
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable
from objstore.proxy.adapter.kept_keys import hidden_of
from objstore.proxy.adapter.order import Exactly
from objstore.proxy.adapter.store import NameState, Written, written_time
from objstore.proxy.adapter.terms import WriteTerms
from objstore.runtime.confirmed_time import confirmed_s

_CIPHERTEXT = ("x-object-sysmeta-crypto-", "x-object-transient-sysmeta-crypto-")
_GENERATIONS = 1 << 12
_ROW_KEY = environ_key(ROW_ETAG)


class VersionRow(NamedTuple):
    """A version or delete marker, as it appears in the listing. `written` differs from `at` only for a null version."""

    at: Timestamp
    is_null: bool
    is_marker: bool
    written: Timestamp


def version_rows(rows: Iterable[Row]) -> Iterator[VersionRow]:
    """Parses rows of the hidden container."""
    for row in rows:
        if (found := parse_version_name(row["name"])) is not None:
            at, marks = Timestamp.parse(found[1]), split(row.get("hash", ""))[1]
            null = marks.get(NULL_PARAMETER)
            written = Timestamp.parse(null) if null and is_plain_time(null) else at
            yield VersionRow(at, null is not None, is_deleted(row.get("content_type", "")), written)


def version_of(key: ClientPath, at: Timestamp) -> ClientPath:
    """Returns the name of a version in the hidden container."""
    return hidden_of(key)._replace(obj=version_name(key.obj or "", at))


class VersionUnreadable(StoreUnavailable):
    def __init__(self, name: ClientPath) -> None:
        key, self.version_id = _version_in(name)
        super().__init__(
            f"The version {self.version_id} of {key!r} cannot be read. If `objstore check` reports it as lost, delete "
            "it by its id."
        )


class VersionLost(VersionUnreadable):
    """A listed version has neither a copy nor a tombstone. Removing its row would make the loss permanent."""


class NewForm(NamedTuple):
    """A copy that the conversion makes.

    at: The id of the version, or None for the null entry.
    headers: Headers that it has besides those of the source.
    restores: The id of the version of which it is a further copy, or None.
    """

    source: ClientPath
    target: ClientPath
    at: Timestamp | None
    headers: Mapping[str, str] = frozendict()
    restores: Timestamp | None = None


class FormWriter(NamedTuple):
    """The reads and writes for one key. `now` is the time at which its conversion has begun."""

    store: BoundStore
    now: Timestamp

    def head(self, name: ClientPath) -> NameState:
        return self.store.head(name, if_expired=True)

    def copy_over(self, form: NewForm, before: NameState) -> Timestamp | None:
        """Stores a form over what its target has, and reads it back.

        Returns the time of the source's last change, or None if the source has been deleted.
        """
        if (source := self._open_source(form)) is None:
            return None
        with closing(source.response):
            if _is_ciphertext(source):
                key, version_id = _version_in(form.source)
                raise StoreUnavailable(
                    f"The version {version_id} of {key!r} is encrypted, and the proxy cannot decrypt it."
                )
            stamp = _stamp(form, source, before)
            restored = None if form.restores is None or form.at is None else (form.restores, form.at)
            copy = _ConvertedCopy(source.response, stamp, restored)
            result = self.store.write(form.target, copy, Exactly(stamp), WriteTerms(headers=form.headers))
        if not isinstance(result, Written):
            raise _failure(form.target, f"could not be stored ({result})")
        self._verify(form.source, form.target, source.headers["etag"].strip('"'))
        return source.changed

    def is_readable(self, name: ClientPath) -> bool:
        """Reads a whole form. Its servers verify each block."""
        return self._md5(name) is not None

    def read_source(self, form: NewForm) -> None:
        """Reads the whole source of a form, so that a loss is noticed before copy_over() is due."""
        if (source := self._open_source(form)) is not None:
            with closing(source.response):
                deque(source.response.body, maxlen=0)

    def _open_source(self, form: NewForm) -> NameState | None:
        """Returns None if the source has a tombstone. Raises VersionLost if it is merely absent."""
        try:
            source = self.store.open(form.source, if_expired=True)
            if source.is_there:
                return source
            found = self.head(form.source)  # The version may exist, and share a body that is lost.
        except StoreUnavailable:
            raise VersionUnreadable(form.source) from None
        if found.is_there or not found.changed.is_set():
            raise VersionLost(form.source)
        return None

    def _verify(self, source: ClientPath, target: ClientPath, etag: str) -> None:
        """Reads a copy. Its source is read too unless the copy's MD5 is `etag`, which that of ciphertext is not."""
        if (md5 := self._md5(target)) is None or (md5 != etag and md5 != self._md5(source)):
            raise _failure(source, "differs from its copy")

    def _md5(self, name: ClientPath) -> str | None:
        found, digest = self.store.open(name, if_expired=True), hashlib.md5(usedforsecurity=False)
        with closing(found.response):
            if not found.is_there or VERSION_LINK in found.headers or _is_ciphertext(found):
                return None
            for piece in found.response.body:
                digest.update(piece)
        return digest.hexdigest()

    def has_expired(self, found: NameState) -> bool:
        return int(found.headers.get("x-delete-at") or 1 << 40) <= confirmed_s(self.store.clock.now().seconds)

    def set_flag(self, key: ClientPath, flag: str) -> None:
        if flag not in self.store.info(key).sysmeta:
            post_sysmeta(self.store, key, {flag: "true"})


def post_sysmeta(
    store: BoundStore, bucket: ClientPath, items: Mapping[str, str], stamp: Timestamp | None = None
) -> None:
    if not store.set_sysmeta(bucket, items, stamp):
        raise StoreUnavailable("The bucket's metadata could not be changed.")


def expiry_of(found: NameState) -> dict[str, str]:
    return {name: found.headers[name] for name in ("x-delete-at",) if name in found.headers}


@dataclass(frozen=True, slots=True)
class _ConvertedCopy:
    """A version as an entry, which is stored with the timestamp `stamp`.

    restored: If it is a further copy of a version, that version's id and its own.
    """

    found: SubResponse
    stamp: Timestamp
    restored: tuple[Timestamp, Timestamp] | None

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        headers = self.found.headers
        if self.restored is not None:
            put, written = RestoredCopy(self.found, self.restored[0]).request(environ, name), self.restored[1]
        else:
            put, written = ExactCopy(self.found, expires=False).request(environ, name), written_time(headers)
            put.setdefault(environ_key(METADATA_CHANGED), Timestamp.parse(headers["x-timestamp"]).normal)
        put.pop(environ_key(NULL_MARK), None)
        put.pop(environ_key(NULL_WRITTEN), None)
        if _ROW_KEY in put:
            etag, parameters = split(put[_ROW_KEY])
            put[_ROW_KEY] = joined(etag, [pair for pair in parameters.items() if pair[0] != NULL_PARAMETER])
        if written.ticks != self.stamp.ticks:
            put[environ_key(NULL_WRITTEN)] = written.normal
        return put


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


def _is_ciphertext(found: NameState) -> bool:
    """Returns whether a pipeline without encryption has read an encrypted version, which is bound to its name."""
    return any(name.startswith(_CIPHERTEXT) for name in found.headers)


def _failure(name: ClientPath, problem: str) -> OperationRefused:
    return StoreUnavailable(f"A version of {_version_in(name)[0]!r} {problem}.")


def _version_in(name: ClientPath) -> tuple[str, str]:
    """Returns the key and the id of a version, given the name of its old form or of its entry."""
    stored = name.obj or ""
    return parse_version_name(stored) or (key_of(stored), entry_id(stored) or NULL)
