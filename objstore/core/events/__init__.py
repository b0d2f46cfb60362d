"""Bucket notifications: the rules of a bucket, the targets of the operator, and the events. The package is pure."""
