"""The dry run of an import accepts and refuses the same writes as the cluster."""

import pytest

from objstore.client.s3 import S3Refused
from objstore.migrate.importing.s3.rehearsal import RehearsedS3
from tests.support.both_apis import Site
from tests.support.iam import deny, policy
from tests.support.replicas import ReplicaBucket


def outcome(client, *request):
    try:
        client.request(*request)
    except S3Refused as error:
        return error.code
    return "accepted"


def upload(bucket, name):
    return "POST", f"{bucket}/key", {"uploads": ""}, b"", {"x-amz-storage-class": name}


def bucket_policy(bucket, name):
    condition = {"StringEquals": {"s3:x-amz-storage-class": name}}
    document = policy(deny("s3:PutObject", f"arn:aws:s3:::{bucket}/*", Principal="*", Condition=condition))
    return "PUT", bucket, {"policy": ""}, document.encode()


def lifecycle(bucket, name):
    transition = f"<Transition><Days>30</Days><StorageClass>{name}</StorageClass></Transition>"
    rule = f"<Rule><Status>Enabled</Status><Filter/>{transition}</Rule>"
    return "PUT", bucket, {"lifecycle": ""}, f"<LifecycleConfiguration>{rule}</LifecycleConfiguration>".encode()


@pytest.mark.parametrize("write", [upload, bucket_policy, lifecycle])
def test_a_dry_run_knows_the_storage_classes_of_the_cluster(nodes, write):
    bucket = ReplicaBucket(Site(nodes.proxy()), "")
    real, requests = bucket.client(logs_in=True), [write(bucket.name, name) for name in ("COLD", "COOLD")]
    predicted = [outcome(RehearsedS3(real, bucket.name), *each) for each in requests]
    assert predicted == [outcome(real, *each) for each in requests]
    assert predicted[0] == "accepted" != predicted[1]
