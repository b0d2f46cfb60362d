"""Administration of buckets through a running proxy: signed S3 requests, the table of settings, and removal."""
