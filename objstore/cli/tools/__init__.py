"""Standalone inspection and repair commands, such as objstore-get-nodes, objstore-object-info and
objstore-account-audit.
"""
