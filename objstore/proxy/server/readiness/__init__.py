"""Readiness: whether enough servers and drives are usable for a request to succeed."""
