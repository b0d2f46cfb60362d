"""Layer 1: what the servers of a cluster say to each other, a module for each message. Pure.

    server asked         for what                                                module
    any                  what requests of all kinds have in common               request
                         the cluster and the server that a request is meant for  identity
    object               PUT of an object                                        object_put
                         POST, DELETE                                            object_change
                         GET, HEAD                                               object_read
                         writes only while it is as it was seen                  promise
                         several small requests as one                           batch, collect
    container            PUT, POST, DELETE of a container                        container_change
                         how a container is                                      container_info
                         the row of an object                                    container_update
                         where the rows of a large container lie                 shard_range
    account              how an account is                                       account_info
                         the row of a container                                  account_update

    replication          of a partition of objects: what differs                 replicate_objects
                         and bringing what is lacking                            ssync
                         of an account's or container's database                 replicate_database
                         whether the copies of many partitions are alike         summaries
                         whether copies have changed since they were compared    stamps
                         bringing all there is to a copy that may lack something catch_up
    consistent reads     how new a copy is, and making copies level              times
                         how long a proxy may go by what it knows                lease
    conditional writes   that nothing comes between a look and the write         promise

    in other messages    servers to which a row is to be sent                    update_targets
    a system's account   the queue of objects that are to be deleted             expiry_queue

Each module has the facts of the protocol, the message as a typed value, and both directions: made for the sender, read
by the receiver. The protocol is OpenStack Swift's: HTTP/1.1, `METHOD /device/partition/account[/container[/object]]`.
What is ours alone has `Objstore` in its header's name, which Swift's servers ignore, or a method of its own, which they
answer with 405. doc/formats/servers.md has the protocol as a whole.

Names of headers are lower case where they are looked up; values are WSGI strings (core/headers.py).
"""
