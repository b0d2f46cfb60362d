"""The ring builder: its state and file, the parsing of device descriptions, and the rebalance algorithm."""
