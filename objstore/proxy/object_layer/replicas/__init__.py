"""Both ends of replication between objstore clusters. See doc/decisions/0062-replicas.md.

source.py          is a local bucket as the source of a copy
from_entries.py    finds the versions of one of its keys, and stored_reader.py reads their parts and bodies
merge.py           merges a version of another cluster into a bucket, with the steps in steps.py
into_entries.py    the part of the merge for a bucket with versions
headers.py         converts between a version and its stored form
attributes.py      has the rules for what changes after a write
"""
