"""The messages between the servers of a cluster, with one module for each message. Pure.

    recipient        message                                                   module
    any server       the parts that all requests share                         request
                     the cluster and the server that a request is meant for    identity
    object server    PUT of an object                                          object_put
                     POST and DELETE                                           object_change
                     GET and HEAD                                              object_read
                     the fragments of erasure-coded objects                    fragments
                     several small requests in one                             batch, collect
    container server PUT, POST and DELETE of a container                       container_change
                     the state of a container                                  container_info
                     the row of an object                                      container_update
                     the shards of a large container                           shard_range
    account server   the state of an account                                   account_info
                     the row of a container                                    account_update
    other messages   the servers to which a row must be sent                   update_targets
    a system account the queue of objects to be deleted                        expiry_queue

The folder replication/ holds:

    replicate_objects     the suffix hashes of a partition of objects
    ssync                 the transfer of missing objects
    replicate_database    the replication of an account's or a container's database
    summaries             the comparison of many partitions in one request
    change_tokens         the check whether partitions have changed since they were compared

The folder consistency/ holds:

    times                 the version of a replica, and read repair
    lease                 the time for which a proxy may use cached info
    promise               promises for conditional writes, and the abort of a write
    promised_read         the read that requests such a promise too
    backfill              the transfer of all data to a stale replica

Each module documents its part of the protocol, represents the message as a typed value, and has both the sender's
encoder and the receiver's parser. The protocol is HTTP/1.1 with
`METHOD /device/partition/account[/container[/object]]`. doc/formats/servers.md describes all of it.

Header names are in lower case where they are looked up. Values are WSGI strings (core/http/headers.py).
"""
