"""The identities of an account that the IAM API manages, and their policies (doc/decisions/0035-identities.md)."""
