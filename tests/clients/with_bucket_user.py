"""Checks with boto3 what a user of `objstore user add --read readable --write writable` may do.

Arguments: the endpoint, the owner's key pair, and the user's key pair. The owner also has the bucket `other`.
"""

import json
import sys

import boto3
from botocore.exceptions import ClientError

endpoint = sys.argv[1]


def client(key, secret, service="s3", **more):
    pair = {"aws_access_key_id": key, "aws_secret_access_key": secret}
    return boto3.client(service, endpoint_url=endpoint, region_name="us-east-1", **pair, **more)


def denied(operation, **parameters):
    try:
        operation(**parameters)
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 403, (operation, parameters, error)
    else:
        raise AssertionError(f"{operation.__name__} was allowed: {parameters}")


owner, user = client(*sys.argv[2:4]), client(*sys.argv[4:6])
assert owner.get_bucket_versioning(Bucket="writable")["Status"] == "Enabled"
for name in ("readable", "writable", "other"):
    owner.put_object(Bucket=name, Key="a", Body=b"data", Tagging="x=1")

listed = user.list_buckets()["Buckets"]
assert [each["Name"] for each in listed] == ["readable", "writable"], listed
page = user.list_buckets(MaxBuckets=1)
assert user.list_buckets(ContinuationToken=page["ContinuationToken"])["Buckets"] == listed[1:]
for name in ("readable", "writable"):
    user.head_bucket(Bucket=name)
    user.get_bucket_location(Bucket=name)
    user.list_object_versions(Bucket=name)
    user.list_multipart_uploads(Bucket=name)
    assert user.list_objects_v2(Bucket=name)["KeyCount"] == 1
    assert user.get_object(Bucket=name, Key="a")["Body"].read() == b"data"
    assert user.get_object_tagging(Bucket=name, Key="a")["TagSet"] == [{"Key": "x", "Value": "1"}]

big = {"Bucket": "writable", "Key": "big"}
upload = {**big, "UploadId": user.create_multipart_upload(**big, ACL="private")["UploadId"]}
etags = [
    user.upload_part(**upload, PartNumber=1, Body=b"x" * (5 << 20))["ETag"],
    user.upload_part_copy(**upload, PartNumber=2, CopySource="readable/a")["CopyPartResult"]["ETag"],
]
denied(user.upload_part_copy, **upload, PartNumber=3, CopySource="other/a")
assert len(user.list_parts(**upload)["Parts"]) == 2
parts = [{"PartNumber": number, "ETag": etag} for number, etag in enumerate(etags, 1)]
user.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
assert user.get_object(**big)["Body"].read() == b"x" * (5 << 20) + b"data"
user.abort_multipart_upload(**big, UploadId=user.create_multipart_upload(**big)["UploadId"])
version = user.put_object(Bucket="writable", Key="b", Body=b"b", ACL="private", Tagging="y=2")["VersionId"]
user.delete_object(Bucket="writable", Key="b")
user.delete_object(Bucket="writable", Key="b", VersionId=version)
user.copy_object(Bucket="writable", Key="c", CopySource="readable/a")
assert "Errors" not in user.delete_objects(Bucket="writable", Delete={"Objects": [{"Key": "c"}, {"Key": "big"}]})
user.create_bucket(Bucket="writable")

denied(user.create_bucket, Bucket="writable", ACL="public-read")

denied(user.create_bucket, Bucket="new-bucket")
denied(user.list_objects_v2, Bucket="other")
denied(user.get_object, Bucket="other", Key="a")
denied(user.copy_object, Bucket="writable", Key="c", CopySource="other/a")
everyone = 'uri="http://acs.amazonaws.com/groups/global/AllUsers"'
for acl in ({"ACL": "public-read"}, {"GrantRead": everyone}):
    denied(user.put_object, Bucket="writable", Key="c", **acl)
    denied(user.copy_object, Bucket="writable", Key="c", CopySource="readable/a", **acl)
    denied(user.create_multipart_upload, Bucket="writable", Key="c", **acl)
for name in ("readable", "other"):
    for operation in (user.put_object, user.delete_object, user.create_multipart_upload, user.delete_object_tagging):
        denied(operation, Bucket=name, Key="a")
assert user.delete_objects(Bucket="readable", Delete={"Objects": [{"Key": "a"}]})["Errors"][0]["Code"] == "AccessDenied"
for name in ("readable", "writable", "other"):
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{name}/*"}
    denied(user.put_bucket_policy, Bucket=name, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    denied(user.put_bucket_acl, Bucket=name, ACL="public-read")
    denied(user.put_object_acl, Bucket=name, Key="a", ACL="public-read")
    denied(user.put_bucket_versioning, Bucket=name, VersioningConfiguration={"Status": "Suspended"})
    denied(user.put_bucket_tagging, Bucket=name, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    for operation in (user.delete_bucket, user.delete_bucket_policy, user.delete_bucket_cors, user.get_bucket_acl):
        denied(operation, Bucket=name)

statement = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::*"}
policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
keys = client(*sys.argv[4:6], "sts").assume_role(
    RoleArn="arn:aws:iam::admin:role/app", RoleSessionName="one", Policy=policy
)
keys = keys["Credentials"]
session = client(keys["AccessKeyId"], keys["SecretAccessKey"], aws_session_token=keys["SessionToken"])
session.head_object(Bucket="readable", Key="a")
denied(session.get_object, Bucket="other", Key="a")
denied(session.list_buckets)
