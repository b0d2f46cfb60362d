"""The words with which health problems name rings, processes and daemons. This module does no I/O.

The reader of status may know only S3, so each part is named by the data or the work that it is responsible for.
`objstore status --verbose` lists the processes and daemons under their own names.
"""

import re

from objstore.core.account_names import short_account

_ACCOUNT = re.compile(r"(?<![\w/.-])(?:/v1/|/)?(AUTH_[^\s/'\"]+)")
_CONTENTS = {"account": "lists of buckets", "container": "bucket listings", "object": "objects"}
_ROLES = {
    "proxy-server": "the proxy",
    "console": "the console",
    "agent": "the agent",
    "config": "the process that applies settings",
    "buckets": "the process that creates the first buckets",
    "daemons": "the process for background work",
    "steps": "the process that moves data between drives",
    **{f"{kind}-server": f"the server for {content}" for kind, content in _CONTENTS.items()},
}
_WORK = {
    "account-reaper": "the removal of deleted accounts",
    "account-upload-reaper": "the removal of abandoned uploads",
    "container-copier": "the replication of buckets to other stores",
    "container-lifecycle": "the execution of lifecycle rules",
    "container-mover": "the moving of buckets between policies",
    "container-notifier": "the delivery of events",
    "container-reconciler": "the moving of misplaced objects",
    "container-sharder": "the sharding of large buckets",
    "container-sync": "the synchronization with Swift clusters",
    "container-updater": "the updating of lists of buckets",
    "object-expirer": "the removal of expired objects",
    "object-reconstructor": "the repair of erasure-coded objects",
    "object-updater": "the updating of bucket listings",
    **{f"{kind}-auditor": f"the verification of {content}" for kind, content in _CONTENTS.items()},
    **{f"{kind}-replicator": f"the replication of {content}" for kind, content in _CONTENTS.items()},
}


def ring_content(ring: str) -> str:
    """Returns what a ring places, such as "objects of storage policy 1" for object-1."""
    kind, _, index = ring.partition("-")
    return _CONTENTS.get(kind, kind) + (f" of storage policy {index}" if index else "")


def process_title(role: str) -> str:
    """Returns the description of a supervised process, or the role itself if it has none."""
    return _ROLES.get(role, role)


def daemon_work(name: str) -> str:
    """Returns the work that a daemon does, or the name itself if this release does not know the daemon."""
    kind, _, worker = name.partition(" #")
    return _WORK.get(kind, kind) + (f" (process {worker})" if worker else "")


def with_short_accounts(text: str) -> str:
    """Shortens the storage paths in an error that another part has written: /v1/AUTH_ann/box becomes ann/box."""
    return _ACCOUNT.sub(lambda found: short_account(found[1]), text)
