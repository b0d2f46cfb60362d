"""Lifecycle rules of buckets, and the removals that they make due. Pure. See doc/s3-lifecycle.md."""
