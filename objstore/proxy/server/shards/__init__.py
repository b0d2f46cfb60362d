"""Sharded containers. See doc/formats/databases.md.

listing     a page of the container, assembled from its shards; swift_listing serves Swift's shards
page        the items of that page and the position of the next one (pure)
reads       the requests to roots and shards that a listing needs
routing     the databases of each name, by generation; route_cache keeps them, and swift_routing serves Swift's shards
write_rule  the databases that must have a row before its write is acknowledged
deletion    the check that the container is empty
"""
