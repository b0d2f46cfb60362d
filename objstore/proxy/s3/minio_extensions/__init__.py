"""MinIO's extensions of the S3 API. Each is a sequence of ordinary S3 operations of the same client."""
