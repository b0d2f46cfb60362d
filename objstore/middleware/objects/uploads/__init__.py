"""The hidden container that holds a bucket's S3 multipart uploads, and the deletion of parts that no object needs."""
