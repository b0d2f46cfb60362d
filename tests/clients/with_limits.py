"""Moves the files of a folder through a bucket with boto3's defaults: ENDPOINT ACCESS SECRET BUCKET FOLDER BACK."""

import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import boto3


def main(endpoint, access, secret, bucket, folder, back):
    keys = {"aws_access_key_id": access, "aws_secret_access_key": secret}
    client = boto3.client("s3", endpoint_url=endpoint, region_name="us-east-1", **keys)
    files = sorted(Path(folder).iterdir())
    Path(back).mkdir()
    with ThreadPoolExecutor(10) as pool:
        list(pool.map(lambda file: client.upload_file(str(file), bucket, file.name), files))
        list(pool.map(lambda file: client.download_file(bucket, file.name, f"{back}/{file.name}"), files))


if __name__ == "__main__":
    main(*sys.argv[1:])
