"""Both ends of replication between objstore clusters. See doc/decisions/0062-replicas.md.

source.py reads the versions of a local bucket, and merge.py merges those of another cluster into one. headers.py
converts between a version and its stored form, and attributes.py has the rules for what changes after a write.
"""
