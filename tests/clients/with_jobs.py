"""The boto3 jobs of benchmarks/apps.py. Runs in a Python that has boto3, with endpoint and keys in the environment.

Each line of its input is a JSON list of a job's name and arguments. It prints a line when the job has ended.
"""

import hashlib
import json
import os
import sys
import uuid
from pathlib import Path

import boto3
from botocore.config import Config

s3 = boto3.client(
    "s3",
    endpoint_url=os.environ["S3_ENDPOINT_URL"],
    config=Config(max_pool_connections=16, retries={"total_max_attempts": 1}),
)


def create(bucket, is_versioned):
    s3.create_bucket(Bucket=bucket)
    if is_versioned:
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})


def upload(bucket, path):
    s3.upload_file(path, bucket, "large")


def download(bucket, path):
    s3.download_file(bucket, "large", path)


def compare(original, copy):
    assert len({hashlib.md5(Path(path).read_bytes()).digest() for path in (original, copy)}) == 1
    os.unlink(copy)


def delete(bucket):
    s3.delete_object(Bucket=bucket, Key="large")


def commits(bucket, count):
    """Writes the log of a table format: each entry is created only if it is absent, and is then listed."""
    for number in range(1, count + 1):
        s3.put_object(Bucket=bucket, Key=f"log/{number:08}.json", Body=b"x" * 1500, IfNoneMatch="*")
        page = s3.list_objects_v2(Bucket=bucket, Prefix="log/", StartAfter=f"log/{number - 1:08}.json")
        assert page["KeyCount"] == 1


def tests(count):
    """Acts like a test suite that gives each test a bucket of its own."""
    for _ in range(count):
        bucket = f"test-{uuid.uuid4().hex[:12]}"
        s3.create_bucket(Bucket=bucket)
        s3.put_object(Bucket=bucket, Key="k", Body=b"value")
        assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"value"
        s3.delete_object(Bucket=bucket, Key="k")
        s3.delete_bucket(Bucket=bucket)


JOBS = {job.__name__: job for job in (create, upload, download, compare, delete, commits, tests)}

if __name__ == "__main__":
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        JOBS[name](*arguments)
        print("done", flush=True)
