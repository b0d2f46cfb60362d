"""Pure values and rules, and the messages between servers (wire/).

This package uses only the standard library, and no clock or I/O.
"""
