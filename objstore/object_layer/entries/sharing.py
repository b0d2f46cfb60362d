"""Keeps the body of a version for as long as later versions share it (object_access/shared_bodies.py).

Such a holder has the ids of these versions in its header SHARERS, so nothing lists the key's history:

    a restore      adds its id to the holder with a conditional POST, and then stores the entry with that id
    a removal      is a conditional write of the holder. Its condition gives each of these versions a copy of the body,
                   and leaves a tombstone for each id that is not stored yet, so that it never will be.

Only a bucket with the flag SHARES_BODIES pays for that.
"""

from __future__ import annotations

from functools import partial
from http import HTTPStatus

from objstore.core.entries import SHARERS, SHARES_BODIES, SHOWN_SHARERS
from objstore.core.info import ContainerInfo
from objstore.core.timestamp import Timestamp
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.response import Response, page
from objstore.object_access.errors import OperationRefused, contended
from objstore.object_access.order import Correcting
from objstore.object_access.store import Applied, NameState
from objstore.object_layer.entries.key import KeyEntries
from objstore.object_layer.versions.sharing import store_own_body

SHARERS_MAX = 100
"""A further restore of the version copies its body."""
_ATTEMPTS = 5


def announce(key: KeyEntries, holder: Timestamp, at: Timestamp) -> bool:
    """Records that the version `at` will share a body. Returns False if it must not."""
    found = key.stored(holder)
    ids = _sharers(found)
    if not found.is_there or len(ids) >= SHARERS_MAX:
        return False
    header = {SHARERS: " ".join(each.normal for each in (*ids, at))}
    return isinstance(key.store.touch(key.environ, key.name_of(holder), found, more=header), Applied)


def with_guard(key: KeyEntries, info: ContainerInfo, at: Timestamp, removal: Environ) -> Environ:
    """Returns the DELETE of a version with the condition that no other version needs its body."""
    if SHARES_BODIES not in info.sysmeta:
        return removal
    others: BeforeCommit = removal.get(keys.CONDITION) or (lambda: None)

    def refusal() -> Response | None:
        try:
            for each in _sharers(key.stored(at)):
                _release(key, each)
        except OperationRefused as refused:
            return refused.response
        return None

    return removal | {keys.CONDITION: lambda: others() or refusal()}


def _sharers(holder: NameState) -> list[Timestamp]:
    return [Timestamp.parse(text) for text in holder.headers.get(SHOWN_SHARERS, "").split()]


def _release(key: KeyEntries, at: Timestamp) -> None:
    """Makes sure that the version `at` does not share a body, now or later."""
    name = key.name_of(at)
    for _ in range(_ATTEMPTS):
        found = key.stored(at)
        if found.is_there:
            return store_own_body(key.store, key.environ, name)
        if found.changed.is_set():
            return None
        key.store.delete(key.environ, name, Correcting(at), condition=partial(_unless_stored, key, at))
    raise contended()


def _unless_stored(key: KeyEntries, at: Timestamp) -> Response | None:
    try:
        return page(HTTPStatus.PRECONDITION_FAILED) if key.stored(at).is_there else None
    except OperationRefused as refused:
        return refused.response
