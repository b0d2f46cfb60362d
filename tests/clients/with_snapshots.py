"""boto3 with a snapshot of the bucket `photos`, for test_snapshot_clients.py.

fill FOLDER     uploads the folder's files, the first before versioning, with encryption
change FOLDER   overwrites or deletes each of them, and tries to delete every version
read FOLDER     compares the snapshot with the folder, in path style and in virtual-host style
"""

import os
import socket
import sys
import urllib.request
from contextlib import suppress
from pathlib import Path

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

BUCKET, ALIAS = "photos", "photos--monday-s3alias"
files = {path.name: path for path in sorted(Path(sys.argv[2]).iterdir())}
s3 = boto3.client("s3")


def fill():
    s3.create_bucket(Bucket=BUCKET)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=BUCKET, ServerSideEncryptionConfiguration={"Rules": [rule]})
    for key, path in files.items():
        s3.upload_file(path, BUCKET, key)
        s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})


def change():
    for number, key in enumerate((*files, "new")):
        s3.put_object(Bucket=BUCKET, Key=key, Body=b"changed") if number % 2 else s3.delete_object(
            Bucket=BUCKET, Key=key
        )
    for version in s3.list_object_versions(Bucket=BUCKET)["Versions"]:
        with suppress(ClientError):
            s3.delete_object(Bucket=BUCKET, Key=version["Key"], VersionId=version["VersionId"])
    assert [each["Key"] for each in s3.list_object_versions(Bucket=BUCKET)["Versions"]] == list(files)


def read():
    resolve = socket.getaddrinfo
    socket.getaddrinfo = lambda host, *rest, **options: resolve("127.0.0.1", *rest, **options)
    endpoint = os.environ["AWS_ENDPOINT_URL"].replace("127.0.0.1", "s3.test")
    virtual = Config(s3={"addressing_style": "virtual"}, signature_version="s3v4")
    for client in (s3, boto3.client("s3", endpoint_url=endpoint, config=virtual)):
        client.head_bucket(Bucket=ALIAS)
        client.get_bucket_location(Bucket=ALIAS)
        listed = client.list_objects_v2(Bucket=ALIAS)["Contents"]
        assert [each["ETag"] for each in client.list_objects(Bucket=ALIAS)["Contents"]] == [e["ETag"] for e in listed]
        for row, (key, path) in zip(listed, files.items(), strict=True):
            head = client.head_object(Bucket=ALIAS, Key=key)
            assert (row["Key"], row["Size"], row["ETag"]) == (key, path.stat().st_size, head["ETag"])
            assert head["ServerSideEncryption"] == "AES256"
            url = client.generate_presigned_url("get_object", {"Bucket": ALIAS, "Key": key})
            assert urllib.request.urlopen(url).read() == path.read_bytes()
        large = files["large"].read_bytes()
        assert client.get_object(Bucket=ALIAS, Key="large", PartNumber=2)["Body"].read() == large[8 << 20 :]
        assert client.get_object(Bucket=ALIAS, Key="large", Range="bytes=5-9")["Body"].read() == large[5:10]
    for key, path in files.items():  # The large one is copied in parts.
        s3.copy({"Bucket": ALIAS, "Key": key}, BUCKET, key)
        assert s3.get_object(Bucket=BUCKET, Key=key)["Body"].read() == path.read_bytes()


globals()[sys.argv[1]]()
