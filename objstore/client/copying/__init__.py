"""Copies versions of objects from one store to another, for replication and the import. See decision 61.

version.py describes a version, and stores.py has the protocols of the two sides. targets.py opens a target. Another
objstore cluster keeps ids and times, so it merges versions in any order. Any other store assigns its own ids, so
ordered.py sends each key's versions in order and records their ids. s3/ and swift/ have the requests of the two APIs.
"""
