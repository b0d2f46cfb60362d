"""The composition root, which builds the servers, daemons and agent of a node from their configuration and runs them
as supervised processes. The commands in objstore.cli call this package; it never imports them.
"""
