"""The requests that read and write versions in any S3 store."""
