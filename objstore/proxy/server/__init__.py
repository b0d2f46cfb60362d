"""The proxy server: it accepts client requests, sends them to the replicas and decides the response by quorum.

app, routing       the WSGI application, and the parsing of paths
handlers/          one module for each kind of client request
filter_services/   services for the filters in front of the proxy
consistency/       conditional writes, the removal check, aborts, rows of listings and container deletion
shards/            containers that Swift has sharded
info_cache         cached account and container info
majorities         the requests that have strong consistency in any configuration
policy_types/      the reader and the writer of objects, for each type of storage policy
services           ring lookups, and the entry points to reads and writes
read/, write/      one read or write across the replicas of a partition
nodes/             replica order and error limiting
"""
