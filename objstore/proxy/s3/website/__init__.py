"""Buckets as websites: their configuration, its operations, and the endpoint that serves visitors."""
