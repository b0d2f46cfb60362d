"""Storage and caching of the IAM directories of accounts (proxy/authz/iam/)."""
