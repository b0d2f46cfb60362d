"""The SQLite databases of accounts and containers.

database.py reads and changes one database file. The brokers in account/ and container/ build their operations on it.
"""
