"""Administration of a cluster's users, keys, nodes, drives and rings, shared by the commands and the browser console.

Nothing in this package interacts with a terminal or a browser. Every change is recorded with its author (journal.py).
node/ builds the processes of a node from their configuration, and runs them.
"""
