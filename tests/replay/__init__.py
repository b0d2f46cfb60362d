"""Replays recorded conversations against any endpoint: `python -m tests.replay FOLDER ENDPOINT`.

The package imports nothing from objstore, so that a bug in its HTTP layer cannot hide in the test of that layer.
tests/vectors/http/README.md describes the format of a case.
"""
