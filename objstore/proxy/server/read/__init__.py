"""Reads from replicas: first-response reads, quorum reads with read repair, and resumable object bodies."""
