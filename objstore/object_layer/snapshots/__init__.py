"""The snapshots of a versioned bucket. See doc/decisions/0066-snapshots.md, and core/snapshots.py for the values.

    catalog.py       creates and deletes them
    pins.py          records the version of a key before it changes
    guard.py         makes every write in the proxy do so
    reads.py         lists a snapshot, and finds the version of a key in it
    entry_reads.py   does the same in a bucket with entries

The functions of this package raise OperationRefused and SnapshotRefused.
"""
