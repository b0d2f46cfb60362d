"""Creating a cluster, changing its drives and nodes, and reporting its health.

One node, the ring coordinator, keeps the ring builders and applies every change. Commands, JSON fields and files call
that node the "holder". Each sub-package imports only those listed before it: trust, state, local, health, setup,
rebalance, agent, status.
"""
