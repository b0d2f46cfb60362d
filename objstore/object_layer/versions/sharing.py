"""Keeps the body of a version for as long as newer versions share it (object_access/shared_bodies.py).

Before such a holder is deleted, each version that shares its body gets a copy. A restore and a deletion cannot miss
each other:

    the restore     stores the new version, and then changes the holder with a conditional POST
    the deletion    is a conditional write, whose condition lists the versions that share the body

If the POST comes first, the condition is evaluated after it and finds the new version. Otherwise the POST finds no
holder, and the restore removes its version again. Only a bucket with the flag SHARES_BODIES pays for that.

The functions raise OperationRefused.
"""

from __future__ import annotations

from contextlib import closing
from dataclasses import dataclass

from objstore.authz.removal import KEEPS_CONTENT
from objstore.core.entries import HIDDEN, SHARES_BODIES, SHOWN_HIDDEN
from objstore.core.names import ClientPath
from objstore.core.object_lock import LockRefused
from objstore.core.row_etag import split
from objstore.core.timestamp import Timestamp
from objstore.core.undo import BODY_OF_PARAMETER
from objstore.core.version_names import NULL_WRITTEN, follow_up_timestamp, version_name, versions_container
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.response import Response
from objstore.object_access.contents import ExactCopy
from objstore.object_access.errors import OperationRefused, StoreUnavailable
from objstore.object_access.order import Exactly
from objstore.object_access.request import info_of
from objstore.object_access.shared_bodies import SHOWN_BODY_OF
from objstore.object_access.store import ObjectStore, Overtaken, Written
from objstore.object_access.subrequests import internal_environ, path_of
from objstore.wire.object_read import WRITTEN

_ATTEMPTS = 5
_ENCRYPTED = "x-object-sysmeta-crypto-body-meta"


def may_share(store: ObjectStore, environ: Environ, key: ClientPath) -> bool:
    """Flags the bucket and returns True, unless the cluster cannot keep shared bodies."""
    info = info_of(environ, key)
    if SHARES_BODIES in info.sysmeta:
        return True
    try:  # Like snapshots, shared bodies need strong consistency, and no node of an earlier release.
        environ[keys.INFO].check_lock_support(info.policy_index, for_snapshots=True)
    except LockRefused:
        return False
    flag = {f"x-container-sysmeta-{SHARES_BODIES}": "true"}
    response = store.forward(internal_environ(environ, "POST", path_of(key._replace(obj=None)), **flag))
    response.discard()
    return response.is_success


def confirm_holder(store: ObjectStore, environ: Environ, holder: ClientPath) -> bool:
    """Makes a deletion of the holder see the versions that have been stored. Returns False if it is gone."""
    found = store.head(environ, holder)
    if found.is_there and isinstance(store.touch(environ, holder, found), Written | Overtaken):
        return store.head(environ, holder).is_there  # If another write came first, that may be the deletion.
    return False


def guard_of_removal(
    store: ObjectStore, environ: Environ, key: ClientPath, at: Timestamp, others: BeforeCommit | None
) -> BeforeCommit | None:
    """Copies the body of a version to those that share it. Returns the condition for its DELETE, after `others`."""
    if SHARES_BODIES not in info_of(environ, key).sysmeta:
        return others

    def hand_over() -> None:
        hidden, own = key._replace(container=versions_container(key.container or "")), version_name(key.obj or "", at)
        for row in store.rows(environ, hidden, f"\0{key.obj}\0"):
            if row["name"] >= own:
                break
            if split(row["hash"])[1].get(BODY_OF_PARAMETER) == at.normal:
                store_own_body(store, environ, hidden._replace(obj=row["name"]))

    def refusal() -> Response | None:
        try:
            hand_over()
        except OperationRefused as refused:
            return refused.response
        return None

    return refusal if others is None else lambda: others() or refusal()


def store_own_body(store: ObjectStore, environ: Environ, name: ClientPath) -> None:
    """Stores a version again with the body that it shares. Its id, its time and its metadata stay."""
    for _ in range(_ATTEMPTS):
        found = store.open(environ, name)
        with closing(found.response):
            if SHOWN_BODY_OF not in found.headers:
                return
            if _ENCRYPTED in found.headers:
                raise StoreUnavailable("A restored version shares this body, and the pipeline cannot decrypt it.")
            written = found.headers.get(WRITTEN, "").partition("_")[0]
            is_posted = written != found.changed.normal
            kept = {NULL_WRITTEN: written} if is_posted else {}
            kept |= {HIDDEN: "true"} if SHOWN_HIDDEN in found.headers else {}
            copy = _OwnBody(ExactCopy(found.response, headers=kept))
            result = store.write(environ, name, copy, Exactly(follow_up_timestamp(found.changed)))
            if not isinstance(result, Written | Overtaken):
                break
    raise StoreUnavailable("The body could not be copied to the restored version that shares it.")


@dataclass(frozen=True, slots=True)
class _OwnBody:
    copy: ExactCopy
    is_repeatable = False

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        # Any condition makes the proxy refuse the write if the version has changed since it was read.
        return self.copy.request(environ, name) | {KEEPS_CONTENT: True, keys.CONDITION: lambda: None}
