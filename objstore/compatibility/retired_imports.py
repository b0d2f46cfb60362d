"""The calls of `objstore import` in release 0.3, for changed_calls.py.

That release passed `is_dry` to prepare(), and a dry run called no other method that writes. Today a dry run calls them
all, on pairs that were constructed to rehearse their writes, with a copy of the journal.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from typing import Any

from objstore.admin.importing.journal import ImportJournal
from objstore.admin.importing.model import BucketPair, ImportWrite, ObjectContent
from objstore.admin.importing.passes import ImportPass
from objstore.admin.importing.s3.bucket import S3BucketFacts, S3BucketSettings
from objstore.admin.importing.s3.pair import S3BucketPair
from objstore.admin.importing.s3.rehearsal import RehearsedS3
from objstore.admin.importing.swift import SwiftContainerPair
from objstore.client.exchange import StreamingResponse
from objstore.compatibility.changed_calls import is_released_pair
from objstore.copying.bodies import RelayedBody
from objstore.copying.version import ListedObject

_Current = Callable[..., Any]


def relayed_body(
    current: _Current, self: RelayedBody, response: StreamingResponse, count: Callable[[int], None] = lambda _: None
) -> None:
    vars(self).update(vars(RelayedBody.of(response, count)))


def md5_of(current: _Current, response: StreamingResponse) -> str:
    return RelayedBody.of(response).digest()


def key_import(current: _Current, self: Any, pair: Any, journal: ImportJournal, key: str, *, rechecks: bool) -> None:
    current(self, _in_mode(pair, journal, is_dry=False), journal, key, rechecks=rechecks, is_dry=False)


def run(current: _Current, self: ImportPass, pairs: Sequence[BucketPair]) -> Any:
    if not self.is_dry:
        return current(self, [_in_mode(pair, self.journal, is_dry=False) for pair in pairs])
    with _copy_of(self.journal) as journal:
        return current(replace(self, journal=journal), [_in_mode(pair, journal, is_dry=True) for pair in pairs])


def prepare(current: _Current, self: Any, *, is_dry: bool) -> Any:
    """After a dry call, the pair lists both buckets. The destination is empty for as long as it does not exist."""
    if not is_dry:
        return current(self)
    with _copy_of(self._ledger._journal if isinstance(self, SwiftContainerPair) else self._journal) as journal:
        twin = _in_mode(self, journal, is_dry=True)
        reasons = current(twin)
    if isinstance(self, SwiftContainerPair):
        self._exists, self._is_source_versioned = twin._exists, twin._is_source_versioned
        self._is_versioned = twin._is_versioned
    else:
        self._facts, listing = twin._facts, self.destination_versions
        self.destination_versions = lambda key=None: listing(key) if _exists(self._destination, self.name) else iter(())
    return reasons


def prepare_settings(current: _Current, self: S3BucketSettings, reasons: list[str], *, is_dry: bool) -> S3BucketFacts:
    if is_dry:
        destination = RehearsedS3(self._destination, self._name)
        with _copy_of(self._ledger._journal) as journal:
            facts = current(
                S3BucketSettings(self._source, destination, self._source_name, self._name, journal), reasons
            )
    else:
        facts = current(self, reasons)
    return _marked(facts, exists=_exists(self._destination, self._name))


def bucket_facts(
    current: _Current,
    self: S3BucketFacts,
    exists: bool = False,
    is_source_versioned: bool = False,
    is_versioned: bool = False,
    owner: str = "",
    has_acls: bool = False,
    counts_tags: bool = False,
) -> None:
    current(self, is_source_versioned, is_versioned, owner, has_acls, counts_tags)
    _marked(self, exists=exists)


class _ExistingBucketFacts(S3BucketFacts):
    """The facts of a bucket that exists. Their class holds that released field, because they have no slot for it."""

    __slots__ = ()


bucket_exists = property(lambda facts: isinstance(facts, _ExistingBucketFacts))


def _marked(facts: S3BucketFacts, *, exists: bool) -> S3BucketFacts:
    if exists:
        object.__setattr__(facts, "__class__", _ExistingBucketFacts)
    return facts


def _exists(client: Any, bucket: str) -> bool:
    return client.account.head(f"/{bucket}") is not None


@contextmanager
def _copy_of(journal: ImportJournal) -> Iterator[ImportJournal]:
    with closing(sqlite3.connect("", isolation_level=None, check_same_thread=False)) as connection:
        journal._connection.backup(connection)
        yield ImportJournal(connection)


def _in_mode(pair: Any, journal: ImportJournal, *, is_dry: bool) -> Any:
    """Returns a pair for today's pass. The given pair is not changed."""
    if is_released_pair(pair):
        return _ReleasedPair(pair, is_dry)
    if not is_dry or getattr(pair, "_is_dry", True):
        return pair
    stores, options = (pair._source, pair._destination), {"keeps_times": pair._keeps_times}
    if isinstance(pair, SwiftContainerPair):
        return SwiftContainerPair(*stores, pair.name, journal, pair._workers, rehearsed={pair.name}, **options)
    return S3BucketPair(*stores, (pair.source_name, pair.name), journal, pair._workers, is_dry=True, **options)


class _ReleasedPair:
    """Wraps another program's implementation of the BucketPair of release 0.3."""

    def __init__(self, pair: Any, is_dry: bool) -> None:
        self._pair, self._is_dry = pair, is_dry

    def __getattr__(self, name: str) -> Any:
        if self._is_dry and name in ("finish", "refresh", "remove"):
            return lambda *args, **kwargs: []
        return getattr(self._pair, name)

    def prepare(self) -> Any:
        return self._pair.prepare(is_dry=self._is_dry)

    def has_object(self, key: str) -> bool:
        return any(each.is_latest and not each.is_marker for each in self._pair.destination_versions(key))

    def copy(self, version: ListedObject, write: ImportWrite) -> Any:
        if not self._is_dry:
            return self._pair.copy(version, write)
        write.announce(ObjectContent(version.etag))
        return version.id
