"""Uses the versioned bucket `photos` through boto3, without retries, for test_sharded_bucket.py.

STEP FILE [ARGUMENT]    FILE keeps what the bucket must contain. Every step ends by comparing the listings with it.
"""

import hashlib
import json
import os
import sys
from pathlib import Path

import boto3
from botocore.config import Config

s3 = boto3.client("s3", config=Config(retries={"total_max_attempts": 1}))
B = {"Bucket": "photos"}
KEPT = {"Prefix": "kept/", "PaginationConfig": {"PageSize": 7}}
file = Path(sys.argv[2])
model = json.loads(file.read_text()) if file.exists() else {"versions": {}, "uploads": {}}
"""versions: The [id, MD5] of each version of a key, the newest first. A delete marker has no MD5."""


def md5(body):
    return hashlib.md5(body).hexdigest()


def put(key):
    body = os.urandom(100)
    model["versions"].setdefault(key, []).insert(0, [s3.put_object(**B, Key=key, Body=body)["VersionId"], md5(body)])
    assert s3.list_objects_v2(**B, Prefix=key)["Contents"][0]["ETag"] == f'"{md5(body)}"'


def listed(operation, field, client=s3, **parameters):
    return [row for page in client.get_paginator(operation).paginate(**parameters) for row in page.get(field, ())]


def current():
    return {key: versions[0][1] for key, versions in sorted(model["versions"].items()) if versions[0][1]}


def contents(bucket):
    keys = [row["Key"] for row in listed("list_objects_v2", "Contents", Bucket=bucket, **KEPT)]
    return [(key, md5(s3.get_object(Bucket=bucket, Key=key)["Body"].read())) for key in keys]


def create(queue):
    s3.create_bucket(**B)
    s3.put_bucket_versioning(**B, VersioningConfiguration={"Status": "Enabled"})
    events = {"QueueArn": queue, "Events": ["s3:ObjectCreated:*"]}
    s3.put_bucket_notification_configuration(**B, NotificationConfiguration={"QueueConfigurations": [events]})


def grow():
    for number in range(24):
        put(f"kept/{number * 7 % 24:02}")
        if number % 3 == 0:
            key = f"kept/parts-{number:02}"
            model["uploads"][key] = upload = s3.create_multipart_upload(**B, Key=key)["UploadId"]
            s3.upload_part(**B, Key=key, UploadId=upload, PartNumber=1, Body=key.encode())
            s3.put_object(**B, Key=f"expiring/{number}", Body=b"x")
    model["snapshot"] = current()


def change():
    for number, key in enumerate(current()):
        if number % 4:
            put(key)
        else:
            model["versions"][key].insert(0, [s3.delete_object(**B, Key=key)["VersionId"], None])
    for key in list(model["uploads"])[2:]:
        upload = {"Key": key, "UploadId": model["uploads"].pop(key)}
        parts = [{"PartNumber": 1, "ETag": each["ETag"]} for each in s3.list_parts(**B, **upload)["Parts"]]
        done = s3.complete_multipart_upload(**B, **upload, MultipartUpload={"Parts": parts})
        model["versions"][key] = [[done["VersionId"], md5(key.encode())]]


def overwrite():
    """Gives one key a new version, and another one a version that is uploaded in parts."""
    count = sum(map(len, model["versions"].values()))
    put(f"kept/{count % 24:02}")
    key, body = f"kept/large-{count % 3}", os.urandom(1_200_000)
    upload = {"Key": key, "UploadId": s3.create_multipart_upload(**B, Key=key)["UploadId"]}
    parts = [{"PartNumber": 1, "ETag": s3.upload_part(**B, **upload, PartNumber=1, Body=body)["ETag"]}]
    done = s3.complete_multipart_upload(**B, **upload, MultipartUpload={"Parts": parts})
    model["versions"].setdefault(key, []).insert(0, [done["VersionId"], md5(body)])


def read_versions():
    for key, versions in model["versions"].items():
        for version, digest in versions:
            assert not digest or md5(s3.get_object(**B, Key=key, VersionId=version)["Body"].read()) == digest


def read_snapshot(alias):
    assert contents(alias) == list(model["snapshot"].items())


def expire():
    actions = {"Expiration": {"Days": 1}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}
    rule = {"Filter": {"Prefix": "expiring/"}, "Status": "Enabled", **actions}
    s3.put_bucket_lifecycle_configuration(**B, LifecycleConfiguration={"Rules": [rule]})


def count_expiring():
    print(len(s3.list_object_versions(**B, Prefix="expiring/").get("Versions", ())))


def shrink():
    for key in list(current())[2:]:
        objects = [{"Key": key, "VersionId": version} for version, _ in model["versions"].pop(key)]
        assert "Errors" not in s3.delete_objects(**B, Delete={"Objects": objects})


def read_copy(endpoint):
    """Prints whether the other store has each version exactly once, and the same current keys."""
    keys = {"aws_access_key_id": os.environ["COPY_ACCESS_KEY"], "aws_secret_access_key": os.environ["COPY_SECRET_KEY"]}
    other = boto3.client("s3", endpoint_url=endpoint, **keys)
    found = [row["Key"] for row in listed("list_object_versions", "Versions", other, **B, Prefix="kept/")]
    wanted = [key for key, versions in sorted(model["versions"].items()) for _, body in versions if body]
    live = [row["Key"] for row in listed("list_objects_v2", "Contents", other, **B, Prefix="kept/")]
    print(found == wanted and live == list(current()))


def check():
    assert contents("photos") == list(current().items())
    for field, has_body in (("Versions", True), ("DeleteMarkers", False)):
        wanted = [
            (key, each[0])
            for key, own in sorted(model["versions"].items())
            for each in own
            if bool(each[1]) == has_body
        ]
        assert [(row["Key"], row["VersionId"]) for row in listed("list_object_versions", field, **B, **KEPT)] == wanted
    uploads = listed("list_multipart_uploads", "Uploads", **B, **KEPT)
    assert [(row["Key"], row["UploadId"]) for row in uploads] == list(model["uploads"].items())


globals()[sys.argv[1]](*sys.argv[3:])
file.write_text(json.dumps(model))
if sys.argv[1] not in ("count_expiring", "read_copy"):
    check()
