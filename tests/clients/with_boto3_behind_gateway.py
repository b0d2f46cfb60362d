"""Runs in a Python that has boto3: ENDPOINT BUCKET, with keys and AWS_CA_BUNDLE in the environment."""

import os
import ssl
import sys
import urllib.request

import boto3

MIB = 1 << 20


def main(endpoint, bucket):
    client = boto3.client("s3", endpoint_url=endpoint)
    client.create_bucket(Bucket=bucket)

    metadata = {"with_underscore": "a", "with.dot": "b", "with-dash": "c"}
    for key in ("plain", "a b+c%2F//./größe?"):
        client.put_object(Bucket=bucket, Key=key, Body=key.encode(), Metadata=metadata)
        found = client.get_object(Bucket=bucket, Key=key)
        assert (found["Body"].read(), found["Metadata"]) == (key.encode(), metadata), found
        url = client.generate_presigned_url("get_object", {"Bucket": bucket, "Key": key})
        context = ssl.create_default_context(cafile=os.environ["AWS_CA_BUNDLE"])
        with urllib.request.urlopen(url, context=context) as response:
            assert response.read() == key.encode()

    large = {"Bucket": bucket, "Key": "large"}
    upload = {**large, "UploadId": client.create_multipart_upload(**large)["UploadId"]}
    bodies = [os.urandom(5 * MIB), b"end"]
    parts = [
        {"PartNumber": number, "ETag": client.upload_part(**upload, PartNumber=number, Body=body)["ETag"]}
        for number, body in enumerate(bodies, 1)
    ]
    location = client.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})["Location"]
    assert location == f"{endpoint}/{bucket}/large", location
    client.copy_object(Bucket=bucket, Key="copy", CopySource=large)
    assert client.get_object(Bucket=bucket, Key="copy")["Body"].read() == b"".join(bodies)


if __name__ == "__main__":
    main(*sys.argv[1:])
