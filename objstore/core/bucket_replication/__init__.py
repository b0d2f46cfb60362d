"""The rules and the targets of bucket replication, which copies objects to another store."""
