"""The whole way of a client's request. A subpackage imports only those below it.

s3/                   translates S3's requests into those of the Swift API
middleware/           the other filters: logins, large objects, quotas, encryption and more
object_layer/         versions, locks, events and multipart uploads
server/               sends a request to the replicas, and decides the response by quorum
adapter/              turns typed reads and writes into requests to the rest of the pipeline
bucket_replication/   the state of replication to other stores
authz/                authorization, which the filters and the server ask for
"""
