"""The drives of a stopped MinIO as a source of the import. No module here writes to them. See decision 80.

erasure_sets    the erasure sets that the drives' format files describe
xl_meta         one drive's file with the versions of a key
quorum          the versions on which the drives of a set agree
volume          the buckets, keys and versions of all sets
bodies          a body, from its shards (with reed_solomon and highway_hash)
identities      the users, groups, policies and service accounts
client          the volume in the place of an S3 client
pair            the BucketPair, which adds the verification of bodies without an MD5
omissions       what no copy keeps, and is worth a notice
survey          the size of an import, and what it will not be able to read
"""
