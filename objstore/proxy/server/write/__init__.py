"""Writes to all replicas at once: the state machine, handoffs, streamed uploads, update targets and timestamps."""
