"""Prepares a bucket for shared bodies (proxy/adapter/shared_bodies.py), and gives a version its own body.

entries/sharing.py keeps a body from being deleted. The functions raise OperationRefused.
"""

from contextlib import closing

from objstore.core.entries import HIDDEN, SHARES_BODIES, SHOWN_HIDDEN
from objstore.core.names import ClientPath
from objstore.core.object_lock import LockRefused
from objstore.core.version_names import NULL_WRITTEN, follow_up_timestamp
from objstore.core.wire.object_read import WRITTEN
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.contents import ExactCopy
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.order import Exactly
from objstore.proxy.adapter.shared_bodies import SHOWN_BODY_OF
from objstore.proxy.adapter.store import Overtaken, Written
from objstore.proxy.adapter.terms import WriteTerms, as_read

_ATTEMPTS = 5
_ENCRYPTED = "x-object-sysmeta-crypto-body-meta"


def may_share(store: BoundStore, key: ClientPath) -> bool:
    """Flags the bucket and returns True, unless the cluster cannot keep shared bodies."""
    info = store.info(key)
    if SHARES_BODIES in info.sysmeta:
        return True
    try:  # Like snapshots, shared bodies need strong consistency.
        store.check_snapshot_support(info.policy_index)
    except LockRefused:
        return False
    return store.set_sysmeta(key, {SHARES_BODIES: "true"})


def store_own_body(store: BoundStore, name: ClientPath) -> None:
    """Stores a version again with the body that it shares. Its id, its time and its metadata stay."""
    for _ in range(_ATTEMPTS):
        found = store.open(name)
        with closing(found.response):
            if SHOWN_BODY_OF not in found.headers:
                return
            if _ENCRYPTED in found.headers:
                raise StoreUnavailable("A restored version shares this body, and the pipeline cannot decrypt it.")
            written = found.headers.get(WRITTEN, "").partition("_")[0]
            is_posted = written != found.changed.normal
            kept = {NULL_WRITTEN: written} if is_posted else {}
            kept |= {HIDDEN: found.headers[SHOWN_HIDDEN]} if SHOWN_HIDDEN in found.headers else {}
            copy, order = ExactCopy(found.response, headers=kept), Exactly(follow_up_timestamp(found.changed))
            result = store.write(name, copy, order, WriteTerms(as_read, keeps_content=True))
            if not isinstance(result, Written | Overtaken):
                break
    raise StoreUnavailable("The body could not be copied to the restored version that shares it.")
