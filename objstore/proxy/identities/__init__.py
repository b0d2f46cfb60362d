"""Storage and caching of the IAM directories of accounts (authz/iam/)."""
