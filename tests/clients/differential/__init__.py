"""The requests that test_differential.py sends to objstore and to MinIO, and the differences that it expects."""
