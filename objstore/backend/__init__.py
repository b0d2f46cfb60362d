"""What the storage servers share with each other, with their daemons and with their callers.

consistency/   the state and the pure rules of quorums
peers/         typed clients of the storage servers
daemon/        the framework for background work
dbserver/      the common part of the account server and the container server
inventory/     reports what a drive holds, for `objstore check`
"""
