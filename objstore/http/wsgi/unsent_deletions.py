"""The environ key by which the proxy and its filters reach the state of bucket replication."""

BUCKET_REPLICATION = "objstore.bucket_replication"
"""A function that returns the BucketReplication for an environ. It is set before the first filter runs."""
