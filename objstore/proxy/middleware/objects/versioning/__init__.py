"""Object versions: the object versioning API, its S3 variant, and the older X-Versions-Location and
X-History-Location."""
