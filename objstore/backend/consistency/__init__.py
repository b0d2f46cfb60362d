"""Strong consistency: the state and the pure rules of the protocol.

There is no leader and no lock server. A write is acknowledged when a majority of a partition's primaries has
stored it, and a read returns what a majority has, after a read repair if necessary. Any two majorities share a
replica, so a read sees every write that was acknowledged before it began. Timestamps order all writes; a write
that meets a newer one is aborted and retried with a later timestamp. Handoffs store data but never count.

The argument needs every counted replica to have all that it has acknowledged. A drive that was emptied, restored
or newly assigned is therefore stale, and does not count until it has been backfilled. While a replica moves, its
source and its destination share one replica slot, so that every quorum is a majority of both placements.

A conditional write first collects promises from a majority, as in Paxos. Proxies cache account and container info
under short leases, and a change of that info is acknowledged only when the leases have expired.

This package:

    quorum              the number of replicas that form a quorum
    write_quorum        the status of a write, from the statuses of its replicas
    conflicts           the outcome of a write that meets another one
    read_quorum         the version that an object read returns, and the repairs that it needs first
    fragment_quorum     the same for an erasure-coded object, whose writes are prepared and then committed
    joint_quorum        replica slots, and majorities while a replica moves
    in_sync_replicas    the replicas whose responses count in one request
    sync_state          the partitions for which a drive is in sync, stored on the drive
    leases              the leases that a server has granted

The parts that send requests or store objects stay in their own layers:

    core/wire/consistency/            the messages: TIMES, SPREAD, PROMISE, leases and backfill
    proxy/server/read/                  quorum reads with read repair
    proxy/server/consistency/           conditional writes, aborts, rows of listings and container deletion
    object/consistency/          the object server's handling of late and aborted writes
    storage/promises.py          promises on disk
    replication/backfill.py      backfill of stale replicas

doc/operations/consistency.md states the guarantees. Decisions 23, 24, 27 and 42 in doc/decisions/ give the reasons.
"""
