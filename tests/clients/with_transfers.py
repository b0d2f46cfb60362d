"""Runs in a Python that has boto3: make|up|names|down|remove BUCKET [FOLDER], endpoint and keys in the environment.

It uploads or downloads a tree with boto3's transfer manager: several files at a time, and large ones in parts.
"""

import sys
from pathlib import Path

import boto3
from boto3.s3.transfer import TransferConfig, create_transfer_manager


def make(client, bucket):
    client.create_bucket(Bucket=bucket)


def up(client, bucket, folder):
    root = Path(folder)
    files = [path for path in sorted(root.rglob("*")) if path.is_file()]
    with create_transfer_manager(client, TransferConfig()) as manager:
        transfers = [manager.upload(str(path), bucket, path.relative_to(root).as_posix()) for path in files]
        for transfer in transfers:
            transfer.result()


def keys(client, bucket):
    for page in client.get_paginator("list_objects_v2").paginate(Bucket=bucket):
        for row in page.get("Contents", ()):
            yield row["Key"]


def names(client, bucket):
    print(*keys(client, bucket), sep="\n")


def down(client, bucket, folder):
    with create_transfer_manager(client, TransferConfig()) as manager:
        transfers = []
        for key in keys(client, bucket):
            path = Path(folder, key)
            path.parent.mkdir(parents=True, exist_ok=True)
            transfers.append(manager.download(bucket, key, str(path)))
        for transfer in transfers:
            transfer.result()


def remove(client, bucket):
    found = list(keys(client, bucket))
    for start in range(0, len(found), 1000):
        named = [{"Key": key} for key in found[start : start + 1000]]
        assert "Errors" not in client.delete_objects(Bucket=bucket, Delete={"Objects": named})
    client.delete_bucket(Bucket=bucket)


if __name__ == "__main__":
    {each.__name__: each for each in (make, up, names, down, remove)}[sys.argv[1]](boto3.client("s3"), *sys.argv[2:])
