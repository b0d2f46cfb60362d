"""Configures and reads server access logs with boto3. Runs in a Python with boto3: ENDPOINT write|read."""

import json
import re
import sys
import urllib.request

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

FIELD = re.compile(r'\[[^\]]*\]|"[^"]*"|\S+')
PLAIN = {"TargetBucket": "logs", "TargetPrefix": "data/"}
BY_DAY = {
    "TargetBucket": "loop",
    "TargetPrefix": "",
    "TargetObjectKeyFormat": {"PartitionedPrefix": {"PartitionDateSource": "EventTime"}},
}


def code_of(call, *arguments, **named):
    try:
        call(*arguments, **named)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return ""


def log_into(client, bucket, enabled):
    client.put_bucket_logging(Bucket=bucket, BucketLoggingStatus={"LoggingEnabled": enabled} if enabled else {})
    assert client.get_bucket_logging(Bucket=bucket).get("LoggingEnabled") == enabled


def limited_client(endpoint):
    """Returns the client of a user who may configure logging, and may write only below logs/allowed/."""
    iam = boto3.client("iam", endpoint_url=endpoint)
    statements = [
        {"Effect": "Allow", "Action": "s3:*BucketLogging", "Resource": "arn:aws:s3:::data"},
        {"Effect": "Allow", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::logs/allowed/*"},
    ]
    iam.create_user(UserName="ops")
    document = json.dumps({"Version": "2012-10-17", "Statement": statements})
    iam.put_user_policy(UserName="ops", PolicyName="logging", PolicyDocument=document)
    key = iam.create_access_key(UserName="ops")["AccessKey"]
    keys = {"aws_access_key_id": key["AccessKeyId"], "aws_secret_access_key": key["SecretAccessKey"]}
    return boto3.client("s3", endpoint_url=endpoint, **keys)


def write(client, endpoint):
    for bucket in ("data", "logs", "loop", "quiet"):
        client.create_bucket(Bucket=bucket)
    client.put_bucket_versioning(Bucket="logs", VersioningConfiguration={"Status": "Enabled"})
    # AWS needs this grant, so scripts that were written for it set it.
    grant = {"Effect": "Allow", "Principal": {"Service": "logging.s3.amazonaws.com"}, "Action": "s3:PutObject"}
    grant |= {"Resource": "arn:aws:s3:::logs/*", "Condition": {"ArnLike": {"aws:SourceArn": "arn:aws:s3:::data"}}}
    client.put_bucket_policy(Bucket="logs", Policy=json.dumps({"Version": "2012-10-17", "Statement": [grant]}))
    limited, invalid = limited_client(endpoint), "InvalidTargetBucketForLogging"
    for target in ("absent", "foreign", "logs/x"):
        assert code_of(log_into, client, "data", PLAIN | {"TargetBucket": target}) == invalid, target
    assert code_of(log_into, limited, "data", PLAIN) == invalid
    log_into(limited, "data", PLAIN | {"TargetPrefix": "allowed/"})
    assert "Versions" not in client.list_object_versions(Bucket="logs")
    grant = {"Grantee": {"Type": "CanonicalUser", "ID": "x"}, "Permission": "READ"}
    assert code_of(log_into, client, "data", PLAIN | {"TargetGrants": [grant]}) == "NotImplemented"
    log_into(client, "quiet", PLAIN | {"TargetObjectKeyFormat": {"SimplePrefix": {}}})
    log_into(client, "quiet", None)
    log_into(client, "data", PLAIN)
    log_into(client, "loop", BY_DAY)
    client.put_object(Bucket="quiet", Key="unlogged", Body=b"x")
    client.put_object(Bucket="data", Key="a b", Body=b"12345")
    urllib.request.urlopen(client.generate_presigned_url("get_object", {"Bucket": "data", "Key": "a b"})).read()
    assert code_of(limited.get_object, Bucket="data", Key="a b") == "AccessDenied"
    client.copy_object(Bucket="loop", Key="copy", CopySource="data/a b")
    upload = {"Bucket": "data", "Key": "parts"}
    upload["UploadId"] = client.create_multipart_upload(**upload)["UploadId"]
    etag = client.upload_part(**upload, PartNumber=1, Body=b"123")["ETag"]
    client.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    client.delete_objects(Bucket="data", Delete={"Objects": [{"Key": "a b"}, {"Key": "parts"}]})


def read(client, endpoint):
    """Prints the fields of each line, by BUCKET/KEY of the log object."""
    found = {}
    for bucket in ("logs", "loop"):
        for key in (each["Key"] for each in client.list_objects_v2(Bucket=bucket).get("Contents", ())):
            if key != "copy":
                text = client.get_object(Bucket=bucket, Key=key)["Body"].read().decode()
                found[f"{bucket}/{key}"] = [FIELD.findall(line) for line in text.splitlines()]
    print(json.dumps(found))


if __name__ == "__main__":
    s3 = boto3.client("s3", endpoint_url=sys.argv[1], config=Config(signature_version="s3v4"))
    {"write": write, "read": read}[sys.argv[2]](s3, sys.argv[1])
