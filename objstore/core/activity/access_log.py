"""The access logs of buckets."""

LOGGING_SYSMETA = "objstore-logging"
