"""The model: what clients can see of one or two clusters, according to the manual and to AWS's documentation.

It imports nothing from objstore, and knows no replica, ring or file. Each operation of `Store` returns the facts that
the response must have.

    values.py        versions, settings, and the outcomes of an operation
    bucket.py        the versions of a key under each state of versioning, and the rules that protect them
    listings.py      prefixes, delimiters and the entries of each listing
    lifecycle.py     what lifecycle rules and the trash remove or move
    replication.py   what a destination and a standby have at the recovery point
    store.py         the operations
"""
