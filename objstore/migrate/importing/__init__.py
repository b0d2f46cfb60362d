"""Imports buckets from another S3 or Swift store. See doc/operations/import.md and decision 37.

A pass (passes.py) lists a bucket in both stores into the journal (journal.py). plan.py compares the versions of each
key with the journal's records of what the import has written, and keys.py executes the plan. Only s3/ and swift.py know
an API; they implement the BucketPair of model.py. drives/ lets s3/ read the drives of a stopped MinIO, and
moving/ removes their files afterwards.
"""
