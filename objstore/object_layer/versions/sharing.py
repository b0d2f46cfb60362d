"""Keeps the body of a version for as long as newer versions share it (object_access/shared_bodies.py).

Before such a holder is deleted, each version that shares its body gets a copy. A restore and a deletion cannot miss
each other:

    the restore     stores the new version, and then changes the holder with a conditional POST
    the deletion    is a conditional write, whose condition lists the versions that share the body

If the POST comes first, the condition is evaluated after it and finds the new version. Otherwise the POST finds no
holder, and the restore removes its version again. Only a bucket with the flag SHARES_BODIES pays for that.

The functions raise OperationRefused.
"""

from objstore.core.entries import SHARES_BODIES
from objstore.core.names import ClientPath
from objstore.core.row_etag import split
from objstore.core.timestamp import Timestamp
from objstore.core.undo import BODY_OF_PARAMETER
from objstore.core.version_names import version_name, versions_container
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.object_access.bound import BoundStore
from objstore.object_access.request import info_of
from objstore.object_access.store import ObjectStore, Overtaken, Written
from objstore.object_access.terms import chained
from objstore.object_layer.body_sharing import store_own_body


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
                store_own_body(BoundStore(store, environ), hidden._replace(obj=row["name"]))

    return chained(others, hand_over)
