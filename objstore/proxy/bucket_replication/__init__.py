"""The parts of bucket replication that proxies and the daemon share: the rows of a bucket, the state, and the status.

The daemon is in jobs/copier/. See doc/decisions/0063-following-buckets.md.
"""
