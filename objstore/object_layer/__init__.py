"""The object layer: versions, locks, events and the parts of uploads, for both APIs and the daemons.

    service.py           ObjectService has the operations, and shows which rules each of them passes.
    formats.py           has the operations that depend on a bucket's format of versions.
    version_history.py   VersionHistory is the interface to the versions of one key.

The rules take and return values. The package object_access turns their steps into requests to the pipeline. Only
Swift's format of versions and its archives build such requests themselves. See doc/decisions/0055-object-layer.md.
"""
