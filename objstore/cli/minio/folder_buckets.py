"""Turns each folder on the drives into a bucket, once. A folder outlasts its bucket, which must stay deleted.

DIR/etc/folders.json lists the names for which this node has done that.
"""

import json
import logging
from collections.abc import Collection
from functools import partial

from objstore.admin.node.durable_changes import changes_on_drives
from objstore.cli.cluster.options.initial_buckets import InitialBucket, StartStep, create_bucket
from objstore.client.account import Account
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.recovery.etc_files import NotCopied
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process.supervisor import CannotStart

_FILE_NAME = "folders.json"
_log = logging.getLogger("objstore.buckets")


def steps(names: Collection[str]) -> list[StartStep]:
    return [StartStep("create the buckets of the drives' folders", partial(_create_new, names))] if names else []


def _create_new(names: Collection[str], directory: ClusterDirectory, account: Account) -> None:
    """Raises ClientError or CannotStart."""
    path = str(directory.etc / _FILE_NAME)
    try:
        known = set(json.loads(Fs().content(path) or "[]"))
    except (ValueError, TypeError, OSError) as error:
        raise CannotStart([f"{path}: cannot be read ({error}); remove it, and every folder becomes a bucket"]) from None
    if not (new := sorted(set(names) - known)):
        return
    for name in new:
        create_bucket(InitialBucket(name), directory, account)
    try:
        with changes_on_drives(directory, partial(_log.warning, "%s")):
            Fs().replace_file(path, json.dumps(sorted({*known, *new})).encode() + b"\n")
    except (NotCopied, OSError) as error:  # A full node must start.
        _log.warning("the next start may create the buckets of folders again: %s", error)
