"""The table of modules and names that have moved since a release. importer.py applies it.

When you move or rename something public, add a row here and update the rows that point to it. Never reuse an old name.
"""

MODULES: dict[str, str] = {}
"""The current path of each old module path."""

COMMANDS: dict[str, str] = {
    "objstore.cli.account_auditor": "objstore.cli.services:account_auditor",
    "objstore.cli.account_reaper": "objstore.cli.services:account_reaper",
    "objstore.cli.account_replicator": "objstore.cli.services:account_replicator",
    "objstore.cli.account_server": "objstore.cli.services:account_server",
    "objstore.cli.account_upload_reaper": "objstore.cli.services:account_upload_reaper",
    "objstore.cli.console": "objstore.cli.services:console",
    "objstore.cli.container_auditor": "objstore.cli.services:container_auditor",
    "objstore.cli.container_reconciler": "objstore.cli.services:container_reconciler",
    "objstore.cli.container_replicator": "objstore.cli.services:container_replicator",
    "objstore.cli.container_server": "objstore.cli.services:container_server",
    "objstore.cli.container_sync": "objstore.cli.services:container_sync",
    "objstore.cli.container_updater": "objstore.cli.services:container_updater",
    "objstore.cli.object_auditor": "objstore.cli.services:object_auditor",
    "objstore.cli.object_expirer": "objstore.cli.services:object_expirer",
    "objstore.cli.object_replicator": "objstore.cli.services:object_replicator",
    "objstore.cli.object_server": "objstore.cli.services:object_server",
    "objstore.cli.object_updater": "objstore.cli.services:object_updater",
    "objstore.cli.proxy_server": "objstore.cli.services:proxy_server",
}
"""The old modules that only had a main() function, and the callable that replaces each."""

NAMES: dict[str, dict[str, str]] = {
    "objstore.cluster.distribution": {"T": "objstore.compatibility.retired:T"},
    "objstore.core.wildcards": {"Run": "objstore.compatibility.retired:Run"},
    "objstore.http.environ": {
        "Authorize": "objstore.http.hooks:Authorize",
        "BeforeCommit": "objstore.http.hooks:BeforeCommit",
        "S3Request": "objstore.core.operation:S3Request",
        "ScriptRules": "objstore.http.hooks:ScriptRules",
    },
    "objstore.object.body": {"verified_into": "objstore.compatibility.retired:verified_into"},
    "objstore.runtime.device_threads": {
        "SLOW_S": "objstore.compatibility.retired:SLOW_S",
        "WARY_S": "objstore.compatibility.retired:WARY_S",
    },
    "objstore.s3.tags": {"OF_OBJECT": "objstore.core.object_tags:TAGS_HEADER"},
}
"""For each current module, its old names and their replacements. "module:name" is a name in another module."""

ATTRIBUTES: dict[str, dict[str, str]] = {
    "objstore.runtime.device_threads": {
        "DeviceThreads.is_quick": "objstore.compatibility.retired:is_quick",
        "DeviceThreads.run_here": "objstore.compatibility.retired:run_here",
    },
}
"""For each current module, the old names of methods and attributes ("Class.old") and their replacements."""
