"""Executable models of the rules in decision 74. They import nothing from objstore.

network.py runs operations in a random order, and loses and delays their messages. keys.py has the rules for the entries
of one key, seals.py those for snapshots, and history.py judges what the clients have seen.

The models assume that an abort lasts until its tombstone has arrived, and that the ring does not change. Only seals.py
loses drives. They have no clocks: ids are small numbers, which often tie and arrive out of order.
"""
