"""Authorization for both APIs. A request is parsed into an Operation and evaluated against the user's rights, the
ACLs and the bucket policy. The proxy and the filters call check.denial(); the auth filters supply the caller's
identity. removal.py decides whether an object may be removed at all.
"""
