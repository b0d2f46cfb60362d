"""The commands that manage a node's processes without a service manager: objstore-init, -reload, -oldies and
-orphans.
"""
