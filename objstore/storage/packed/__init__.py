"""The engine that packs small objects into a few large files per drive and policy. See doc/formats/packed.md.

Bodies of up to 1 MiB, their POSTs and all tombstones are records in a log. Larger bodies are files (storage/files/).
The live set of an object is resolve() over the names of both forms.

    records, volumes, head      the files of the log
    rows, index, tail           where the live records of each object are
    view                        a process's read-only, current picture of one log
    log, recovery               appends, and the repair of whatever a crash or a fault has left
    promises, promise_files     the promises of conditional writes, as records or as files
    compaction                  erasing dead records and reclaiming their space

    objects, batch, writer      reads and writes of objects, in either form
    superseded                  the files of deleted objects, until they are removed
    record_body                 reads of parts of a large record
    drive                       one policy on one drive: its log together with its files
    stored_partition, bulk      replication and audit
    small_files                 packing the files that are small enough for the log
    engine, local_reader, inspection      the interfaces of storage/

A thread that needs both a partition's lock and the log's lock takes the partition's first.
"""
