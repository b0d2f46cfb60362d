"""The container-lifecycle daemon, which applies the lifecycle rules of buckets."""
