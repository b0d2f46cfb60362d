"""Exercises typical uses of boto3. Runs in a Python with boto3, with ENDPOINT FOLDER and keys in the environment."""

import hashlib
import json
import os
import sys
import urllib.request
from pathlib import Path

import boto3
from boto3.s3.transfer import TransferConfig
from botocore.exceptions import ClientError

BUCKET = "by-boto3"
MIB = 1 << 20


def main(endpoint, folder):
    client = boto3.client("s3", endpoint_url=endpoint)
    client.create_bucket(Bucket=BUCKET)
    assert BUCKET in [bucket["Name"] for bucket in client.list_buckets()["Buckets"]]
    transfers(client, Path(folder))
    listings(client)
    links(client)
    links(client_with_temporary_keys(endpoint))
    failures(client)
    bucket = boto3.resource("s3", endpoint_url=endpoint).Bucket(BUCKET)
    bucket.objects.all().delete()
    bucket.delete()


def transfers(client, folder):
    """The transfer manager: one request for a small file, parts side by side for a large one."""
    config = TransferConfig(multipart_threshold=8 * MIB, multipart_chunksize=5 * MIB)
    for size in (0, 1, 17 * MIB):
        up, down = folder / f"up-{size}", folder / f"down-{size}"
        up.write_bytes(os.urandom(size))
        said = {"Metadata": {"colour": "blue"}, "ContentType": "text/plain"}
        client.upload_file(str(up), BUCKET, f"files/{size}", ExtraArgs=said, Config=config)
        client.download_file(BUCKET, f"files/{size}", str(down), Config=config)
        assert digest(down) == digest(up)
        head = client.head_object(Bucket=BUCKET, Key=f"files/{size}")
        assert (head["Metadata"], head["ContentType"], head["ContentLength"]) == (
            {"colour": "blue"},
            "text/plain",
            size,
        )
    client.copy({"Bucket": BUCKET, "Key": f"files/{17 * MIB}"}, BUCKET, "copy", Config=config)
    client.download_file(BUCKET, "copy", str(folder / "copy"))
    assert digest(folder / "copy") == digest(folder / f"up-{17 * MIB}")


def digest(path):
    return hashlib.md5(path.read_bytes()).hexdigest()


def listings(client):
    keys = [f"list/{number:02}/ü" for number in range(25)]
    for key in keys:
        client.put_object(Bucket=BUCKET, Key=key, Body=key.encode(), ChecksumAlgorithm="SHA256")
    pages = client.get_paginator("list_objects_v2").paginate(
        Bucket=BUCKET, Prefix="list/", PaginationConfig={"PageSize": 10}
    )
    assert [row["Key"] for page in pages for row in page["Contents"]] == keys
    found = client.list_objects_v2(Bucket=BUCKET, Prefix="list/", Delimiter="/")
    assert len(found["CommonPrefixes"]) == 25
    assert client.get_object(Bucket=BUCKET, Key=keys[3])["Body"].read() == keys[3].encode()


def links(client):
    asked = {"Bucket": BUCKET, "Key": "by link"}
    request = urllib.request.Request(client.generate_presigned_url("put_object", asked), b"linked", method="PUT")
    assert urllib.request.urlopen(request).status == 200
    assert urllib.request.urlopen(client.generate_presigned_url("get_object", asked)).read() == b"linked"


def client_with_temporary_keys(endpoint):
    sts = boto3.client("sts", endpoint_url=endpoint)
    role = sts.get_caller_identity()["Arn"].replace(":user/", ":role/")
    statement = {"Effect": "Allow", "Action": ["s3:GetObject", "s3:PutObject"], "Resource": f"arn:aws:s3:::{BUCKET}/*"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    for given in (sts.get_session_token(), sts.assume_role(RoleArn=role, RoleSessionName="job", Policy=policy)):
        keys = given["Credentials"]
        client = boto3.client(
            "s3",
            endpoint_url=endpoint,
            aws_access_key_id=keys["AccessKeyId"],
            aws_secret_access_key=keys["SecretAccessKey"],
            aws_session_token=keys["SessionToken"],
        )
        assert client.get_object(Bucket=BUCKET, Key="by link")["Body"].read() == b"linked"
    try:
        client.list_buckets()
    except ClientError as error:
        assert error.response["Error"]["Code"] == "AccessDenied"
    else:
        raise AssertionError("the policy does not allow it")
    return client


def failures(client):
    for key, code in (("missing", "NoSuchKey"), ("k" * 1025, "KeyTooLongError")):
        try:
            client.get_object(Bucket=BUCKET, Key=key)
        except ClientError as error:
            assert error.response["Error"]["Code"] == code, error.response
        else:
            raise AssertionError(key)
    try:
        client.delete_bucket(Bucket=BUCKET)
    except ClientError as error:
        assert error.response["Error"]["Code"] == "BucketNotEmpty"


if __name__ == "__main__":
    main(*sys.argv[1:])
