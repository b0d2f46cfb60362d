"""MinIO's admin API, translated to the IAM of the signer's account (doc/decisions/0058-minio-admin.md)."""
