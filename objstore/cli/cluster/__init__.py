"""The subcommands that create, run and administer a cluster: up, init, join, status, drive, node, ring, user and
others.
"""
