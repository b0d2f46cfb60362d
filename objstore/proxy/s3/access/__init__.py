"""The S3 operations on access settings: ACLs, bucket policies, the public access block and object ownership.

This package reads and stores the settings. objstore.authz enforces them.
"""
