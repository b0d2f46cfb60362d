"""Streaming readers for the archives that clients of both APIs upload to be extracted."""
