"""Removes MinIO's files of each key whose copies are proven, so that a full volume can be taken over. See decision 89.

procedure    the phases of a move, from its checks to its result
retry        a later start's attempt at the keys that a move or a partial copy has left
steps        what these two share
host         what both need from the command that runs them
running      whether MinIO still uses the drives
fence        the change of the drives' format files with which MinIO refuses to start
bucket       the rounds and batches in which the keys of one bucket are moved
pair         the BucketPair that copies them
key_states   compares keys in both stores
proof        decides which keys may lose their files, with read_back and redundancy
removals     the durable record of a batch's removal, which ends the import's ownership of its copies
key_files    finds and removes the files of one key
placeholders makes the keys that stay in MinIO's files respond with 503
"""
