"""Prints the first event that MinIO's SDK hears. Runs in a Python with minio: ADDRESS ACCESS SECRET BUCKET."""

import json
import sys

from minio import Minio

if __name__ == "__main__":
    address, access, secret, bucket = sys.argv[1:]
    client = Minio(address, access_key=access, secret_key=secret, region="us-east-1", secure=False)
    with client.listen_bucket_notification(bucket, prefix="py/") as events:
        print(json.dumps(next(events)["Records"][0]))
