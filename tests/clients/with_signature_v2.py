"""Runs in a Python that has boto3: urls|headers, with keys and endpoint in the environment. Signature version 2."""

import sys
import urllib.error
import urllib.request

import boto3
from botocore.config import Config

KEY = "a b+c/größe 日本"
METADATA = {"a-b": "two  spaces", "a_b": "underscore"}


def urls():
    """Without any configuration, boto3 presigns with version 2 in us-east-1."""
    client, bucket = boto3.client("s3", region_name="us-east-1"), "v2-urls"
    client.create_bucket(Bucket=bucket)
    temporary = boto3.client("sts").get_session_token()["Credentials"]
    session = boto3.Session(temporary["AccessKeyId"], temporary["SecretAccessKey"], temporary["SessionToken"])
    for signer in (client, session.client("s3", region_name="us-east-1")):
        where = {"Bucket": bucket, "Key": KEY}
        url = signer.generate_presigned_url("put_object", where | {"Metadata": METADATA, "ContentType": "text/plain"})
        assert "AWSAccessKeyId=" in url
        urllib.request.urlopen(urllib.request.Request(url, b"hello", {"Content-Type": "text/plain"}, method="PUT"))
        assert client.head_object(**where)["Metadata"] == METADATA
        disposition = 'attachment; filename="größe +.txt"'
        url = signer.generate_presigned_url("get_object", where | {"ResponseContentDisposition": disposition})
        with urllib.request.urlopen(url) as response:
            assert response.read() == b"hello"
            assert response.headers["Content-Disposition"].encode("latin-1").decode() == disposition
        url = signer.generate_presigned_url("list_objects_v2", {"Bucket": bucket, "Prefix": "a"})
        assert is_refused("GET", url) and is_refused("GET", url.replace("&prefix=a", ""))
        url = signer.generate_presigned_url("get_object_attributes", where | {"ObjectAttributes": ["ETag"]})
        assert is_refused("GET", url) and is_refused("GET", url.replace("?attributes&", "?"))
        client.delete_object(**where)
    url = client.generate_presigned_url("delete_public_access_block", {"Bucket": bucket})
    assert is_refused("DELETE", url.replace("?publicAccessBlock&", "?"))
    advised = boto3.client("s3", region_name="us-east-1", config=Config(signature_version="s3v4"))
    url = advised.generate_presigned_url("list_objects_v2", {"Bucket": bucket, "Prefix": "a"})
    assert b"<KeyCount>0</KeyCount>" in urllib.request.urlopen(url).read()


def is_refused(method, url):
    """Returns whether the request fails with the advice to use version 4."""
    try:
        urllib.request.urlopen(urllib.request.Request(url, method=method))
    except urllib.error.HTTPError as error:
        return b"s3v4" in error.read()
    return False


def headers():
    """Needs allow_signature_v2 = yes."""
    client, bucket = boto3.client("s3", config=Config(signature_version="s3")), "v2-headers"
    client.create_bucket(Bucket=bucket)
    client.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    version = client.put_object(Bucket=bucket, Key=KEY, Body=b"hello", Metadata=METADATA)["VersionId"]
    found = client.get_object(Bucket=bucket, Key=KEY, VersionId=version)
    assert (found["Body"].read(), found["Metadata"]) == (b"hello", METADATA)
    assert [each["Key"] for each in client.list_objects_v2(Bucket=bucket, Prefix="a b+")["Contents"]] == [KEY]
    client.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": KEY, "VersionId": version}]})
    client.delete_bucket(Bucket=bucket)


if __name__ == "__main__":
    {"urls": urls, "headers": headers}[sys.argv[1]]()
