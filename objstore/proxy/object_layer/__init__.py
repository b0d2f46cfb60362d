"""The object layer: versions, locks, events and the parts of uploads, for both APIs and the daemons.

    service.py   ObjectService has the operations, and shows which rules each of them passes.
    entries/     has the operations on a bucket with versions.

The rules take and return values. The adapter (proxy/adapter/) turns their steps into requests to the pipeline. Only
Swift's archives (legacy.py) build such requests themselves. See doc/decisions/0055-object-layer.md.
"""
