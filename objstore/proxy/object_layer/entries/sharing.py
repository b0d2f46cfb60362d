"""Keeps the body of a version for as long as later versions share it (proxy/adapter/shared_bodies.py).

Such a holder has the ids of these versions in its header SHARERS, so nothing lists the key's history:

    a restore      adds its id to the holder with a conditional POST, and then stores the entry with that id
    a removal      is a conditional write of the holder. Its condition gives each of these versions a copy of the body,
                   and leaves a tombstone for each id that is not stored yet, so that it never will be.

Only a bucket with the flag SHARES_BODIES pays for that.
"""

from http import HTTPStatus

from objstore.core.entries import SHARERS, SHARES_BODIES, SHOWN_SHARERS
from objstore.core.info import ContainerInfo
from objstore.core.timestamp import Timestamp
from objstore.proxy.adapter.errors import contended
from objstore.proxy.adapter.order import Correcting
from objstore.proxy.adapter.store import Applied, NameState
from objstore.proxy.adapter.terms import Check, WriteTerms
from objstore.proxy.object_layer.body_sharing import store_own_body
from objstore.proxy.object_layer.entries.key import KeyEntries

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
    return isinstance(key.store.touch(key.name_of(holder), found, more=header), Applied)


def removal_condition(key: KeyEntries, info: ContainerInfo, at: Timestamp) -> Check | None:
    """Returns the condition that no other version needs the body of the version `at`."""

    def release_all() -> None:
        for each in _sharers(key.stored(at)):
            _release(key, each)

    return release_all if SHARES_BODIES in info.sysmeta else None


def _sharers(holder: NameState) -> list[Timestamp]:
    return [Timestamp.parse(text) for text in holder.headers.get(SHOWN_SHARERS, "").split()]


def _release(key: KeyEntries, at: Timestamp) -> None:
    """Makes sure that the version `at` does not share a body, now or later."""
    name = key.name_of(at)
    for _ in range(_ATTEMPTS):
        found = key.stored(at)
        if found.is_there:
            return store_own_body(key.store, name)
        if found.changed.is_set():
            return None
        key.store.delete(
            name, Correcting(at), WriteTerms(key.store.unchanged(name, found, HTTPStatus.PRECONDITION_FAILED))
        )
    raise contended()
