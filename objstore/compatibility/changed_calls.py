"""The table of functions, methods and constructors that no longer take the arguments of a release.

importer.py wraps each of them. The wrapper passes a call to the row's adapter if the current function refuses its
arguments. An adapter takes the current function, and then the released parameters.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple


class ChangedCall(NamedTuple):
    """adapter: The adapter as "module:function", where the module is in this package.
    is_released: Recognizes a released call whose arguments the current function would take and misunderstand.
    """

    adapter: str
    is_released: Callable[..., bool] | None = None


def _is_partition(drive: object, address: object, *_: object, **__: object) -> bool:
    return isinstance(address, str)


def is_released_pair(pair: Any) -> bool:
    """Returns whether an implementation of BucketPair was written for release 0.3."""
    code = getattr(pair.prepare, "__code__", None)
    return code is not None and "is_dry" in code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]


def _has_released_pair(one_pass: Any, pairs: Any, *_: object, **__: object) -> bool:
    """In release 0.3, the pass told its pairs that the run is dry. Now their constructors do."""
    return any(is_released_pair(it) or (one_pass.is_dry and not getattr(it, "_is_dry", True)) for it in pairs)


def _has_released_batches(*args: Any, together: Any = None, **_: object) -> bool:
    code = getattr(getattr(args[6] if len(args) > 6 else together, "expire", None), "__code__", None)
    return code is not None and code.co_varnames[: code.co_argcount] == ("self", "tasks", "now_s")


def _has_environ(self: object, first: object = None, *_: object, **__: object) -> bool:
    return isinstance(first, dict)


def _is_unbound(self: object, cleanup: Any, *_: object, **__: object) -> bool:
    return not hasattr(cleanup.store, "unbound")


CALLS: dict[str, dict[str, ChangedCall]] = {
    "objstore.admin.importing.keys": {"KeyImport": ChangedCall("retired_imports:key_import")},
    "objstore.admin.importing.passes": {"ImportPass.run": ChangedCall("retired_imports:run", _has_released_pair)},
    "objstore.admin.importing.s3.bucket": {
        "S3BucketFacts": ChangedCall(
            "retired_imports:bucket_facts", lambda *args, **_: len(args) > 3 and isinstance(args[3], bool)
        ),
        "S3BucketSettings.prepare": ChangedCall("retired_imports:prepare_settings"),
    },
    "objstore.admin.importing.s3.pair": {"S3BucketPair.prepare": ChangedCall("retired_imports:prepare")},
    "objstore.admin.importing.swift": {"SwiftContainerPair.prepare": ChangedCall("retired_imports:prepare")},
    "objstore.copying.bodies": {
        "RelayedBody": ChangedCall("retired_imports:relayed_body", lambda _, pieces, *a, **k: hasattr(pieces, "load")),
        "md5_of": ChangedCall("retired_imports:md5_of"),
    },
    "objstore.db.account.broker": {"AccountState": ChangedCall("retired_calls:account_state")},
    "objstore.object.passes.expire.daemon": {
        "ObjectExpirer": ChangedCall("retired_calls:object_expirer", _has_released_batches)
    },
    "objstore.object_access.pins": {
        "current_row": ChangedCall("retired_environs:of_key"),
        "pin": ChangedCall("retired_environs:pin"),
        "read_pins": ChangedCall("retired_environs:of_key"),
    },
    "objstore.object_layer.optional_events": {"note_bucket_change": ChangedCall("retired_environs:note_bucket_change")},
    "objstore.object_layer.page_reads": {"PageReads": ChangedCall("retired_environs:page_reads")},
    "objstore.object_layer.parts": {
        "PartCleanup.clear": ChangedCall("retired_environs:clear"),
        "PartCleanup.delete_later": ChangedCall("retired_environs:delete", _has_environ),
        "PartCleanup.delete_now": ChangedCall("retired_environs:delete"),
        "PartCleanup.object_using_parts": ChangedCall("retired_environs:object_using_parts"),
        "PartCleanup.parts": ChangedCall("retired_environs:parts"),
        "PartCleanup.release": ChangedCall("retired_environs:release"),
    },
    "objstore.object_layer.service": {
        f"ObjectService.{name}": ChangedCall("retired_environs:of_service")
        for name in ("clear_uploads", "note_bucket_change")
    },
    "objstore.object_layer.snapshots.catalog": {"BucketSnapshots": ChangedCall("retired_environs:bucket_snapshots")},
    "objstore.object_layer.uploads": {"UploadContainer": ChangedCall("retired_environs:upload_container", _is_unbound)},
    "objstore.peers.local.drive": {
        "LocalDrive.is_in_sync": ChangedCall("retired_calls:is_in_sync", _is_partition),
        "LocalDrive.is_known_in_sync": ChangedCall("retired_calls:is_in_sync", _is_partition),
    },
    "objstore.proxy.consistency.row_quorum": {"is_in_doubt": ChangedCall("retired_calls:is_in_doubt")},
    "objstore.proxy.shards.listing": {"ShardedListing.run": ChangedCall("retired_shards:run_listing")},
    "objstore.proxy.shards.page": {"ShardedPage.selection_in": ChangedCall("retired_shards:selection_in")},
    "objstore.proxy.write.batched_write": {
        "BatchablePlan": ChangedCall(
            "retired_calls:batchable_plan", lambda *args, **_: len(args) > 6 and isinstance(args[6], tuple)
        ),
        "BatchedWrite.complete_row": ChangedCall(
            "retired_calls:complete_row", lambda _, found, *a, **k: isinstance(found, list)
        ),
    },
    "objstore.storage.files.stored_partition": {"FilePartition": ChangedCall("retired_calls:file_partition")},
    "objstore.storage.packed.writer": {"PackedWriter": ChangedCall("retired_calls:packed_writer")},
}
"""For each current module, the rows of its functions, classes and methods ("Class.method")."""
