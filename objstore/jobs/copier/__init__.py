"""The container-copier daemon, which replicates buckets to other stores. See doc/decisions/0063-following-buckets.md.

node.py divides the flows among the nodes. flow.py follows the rows of one flow and works off its backlog, sender.py
reads and sends what they nominate, comparison.py compares the listings of both sides, and rest.py pauses idle flows.
"""
