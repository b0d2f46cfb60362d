"""The snapshots of a versioned bucket. See doc/decisions/0066-snapshots.md, and core/snapshots.py for the values.

    catalog.py   creates and deletes them
    reads.py     lists a snapshot, and finds the version of a key in it

The proxy records the version of a key before it changes (proxy/adapter/pins.py).

The functions of this package raise OperationRefused and SnapshotRefused.
"""
