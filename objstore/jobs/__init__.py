"""The daemons that act on users' data as clients do, instead of maintaining the files of one server.

lifecycle/   applies the lifecycle rules of buckets, and empties the trash
expire/      deletes expired objects
reap/        empties deleted accounts, and aborts abandoned uploads
notify/      delivers events
copier/      replicates buckets to other stores
sync/        Swift's container sync
move/        moves buckets to another storage policy
"""
