"""s3cmd and boto3 set, read and delete lifecycle rules."""

import pytest

from tests.clients import s3
from tests.clients.drivers import Command
from tests.clients.tools import python_with

WITH_BOTO3 = """
import boto3
s3 = boto3.client("s3")
rules = [{"ID": "b", "Status": "Enabled", "Filter": {"Tag": {"Key": "k", "Value": "v"}}, "Expiration": {"Days": 2}}]
assert s3.get_bucket_lifecycle_configuration(Bucket="expiring")["Rules"][0]["Expiration"] == {"Days": 90}
s3.put_bucket_lifecycle_configuration(Bucket="expiring", LifecycleConfiguration={"Rules": rules})
assert s3.get_bucket_lifecycle_configuration(Bucket="expiring")["Rules"] == rules
print(s3.put_object(Bucket="expiring", Key="k", Body=b"x", Tagging="k=v")["Expiration"])
"""


@pytest.mark.long
def test_each_client_reads_the_rules_of_the_other(cluster, tmp_path):
    client = s3.S3cmd(cluster, tmp_path)
    client.make_bucket("expiring")

    def s3cmd(*arguments):
        start = [str(python_with("s3").parent / "s3cmd"), "--config", str(tmp_path / "s3cfg")]
        return client.command.output([*start, *arguments, "s3://expiring"])

    s3cmd("expire", "--expiry-days=90", "--expiry-prefix=logs/")
    assert 'rule-id="b"' in Command(python_with("s3"), s3.environ(cluster)).output(["-c", WITH_BOTO3])
    assert "<Days>2</Days>" in s3cmd("getlifecycle")
    s3cmd("dellifecycle")
    assert cluster.request("GET", "/expiring/k")[2] == b"x"
