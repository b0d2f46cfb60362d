"""The SQLite databases of accounts and containers.

Database (database.py) reads and changes one database. The brokers in account/ and container/ are built on it.
"""
