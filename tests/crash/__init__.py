"""Crash-point tests. Every operation that must survive a power cut is interrupted between each pair of its effects."""
