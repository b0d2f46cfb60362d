"""The agent that runs on each node of a multi-node cluster, and its clients. Agents admit nodes and distribute
state.
"""
