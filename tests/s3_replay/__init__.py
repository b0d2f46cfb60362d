"""Replays recorded conversations of S3 clients: `python -m tests.replay tests/vectors/s3 ENDPOINT`.

Like tests/replay, whose client and command it shares, it imports nothing from objstore. tests/vectors/s3/README.md
describes the format of a case.
"""
