"""The import from an S3 store, which writes through the S3 API of the cluster."""
