"""Imports the policies, groups, users and service accounts of MinIO.

stores.py reads both stores into the values of entries.py, copying.py compares them with the journal, and writes.py
sends the changes. rehearsal.py takes the place of the destination in a dry run.
"""
