"""Opens the Target for a bucket of a replication target."""

from objstore.client.copying.connection import s3_client, swift_account
from objstore.client.copying.ordered import OrderedStore, OrderedTarget
from objstore.client.copying.peer import PeerTarget
from objstore.client.copying.s3.store import S3Store
from objstore.client.copying.stores import KeyLedger, Target
from objstore.client.copying.swift.store import SwiftStore
from objstore.client.errors import ClientError
from objstore.core.bucket_replication.targets import OBJSTORE, SWIFT, ReplicationTarget

PLAINTEXT = "plaintext"
"""The option that lets a target of another vendor store encrypted objects without encryption."""


def open_target(target: ReplicationTarget, bucket: str, ledger: KeyLedger | None = None) -> Target:
    """Returns a Target that has sent no request yet. Raises ClientError.

    ledger: The records for this pair of buckets. Only apply() needs it, and not for an objstore cluster.
    """
    if bucket in ("", ".", "..") or "/" in bucket:
        raise ClientError(f"{bucket!r} is not the name of a bucket")
    if target.kind == OBJSTORE:
        return PeerTarget(s3_client(target), bucket)
    store: OrderedStore
    store = SwiftStore(swift_account(target), bucket) if target.kind == SWIFT else S3Store(s3_client(target), bucket)
    return OrderedTarget(store, ledger, allows_plaintext=bool(target.options.get(PLAINTEXT)))
