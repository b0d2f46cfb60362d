"""Both ends of replication between objstore clusters. See doc/decisions/0062-replicas.md.

source.py          finds the versions of a local bucket, and stored_reader.py reads their parts and bodies
merge.py           merges a version of another cluster into a bucket, with the steps in steps.py
into_entries.py    the part of the merge for the native format
into_links.py      the same for Swift's format
headers.py         converts between a version and its stored form
attributes.py      has the rules for what changes after a write
"""
