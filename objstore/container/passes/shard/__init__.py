"""The container-sharder daemon, which splits and merges shards. See doc/decisions/0068-sharding.md.

shard_map.py    the map of a root, and its transitions (pure)
planning.py     what to split or merge, and where (pure)
steps.py        performs one step of a change
discovery.py    finds the roots on this node's drives that need work
daemon.py       the Pass, which decides which node does that work
"""
