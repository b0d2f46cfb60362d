"""boto3 and rclone with server-side encryption."""

import os
from contextlib import closing

import pytest

from tests.clients import s3
from tests.clients.drivers import ClientFailed, Command
from tests.clients.tools import python_with
from tests.support.cluster import Cluster

pytestmark = pytest.mark.long

WITH_BOTO3 = """
import io, os
import boto3
from botocore.exceptions import ClientError

s3 = boto3.client("s3")
s3.create_bucket(Bucket="sealed")
rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms"}, "BucketKeyEnabled": True}
s3.put_bucket_encryption(Bucket="sealed", ServerSideEncryptionConfiguration={"Rules": [rule]})
assert s3.get_bucket_encryption(Bucket="sealed")["ServerSideEncryptionConfiguration"]["Rules"] == [rule]

def download(key, **extra):
    found = io.BytesIO()
    s3.download_fileobj("sealed", key, found, ExtraArgs={"ChecksumMode": "ENABLED", **extra})
    return found.getvalue()

customer = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": os.urandom(32)}
of_source = {f"CopySource{name}": value for name, value in customer.items()}
for size in (100, 9 << 20):
    body = os.urandom(size)
    s3.upload_fileobj(io.BytesIO(body), "sealed", "own", ExtraArgs=dict(customer))
    assert download("own", **customer) == body
    for extra, mode in (({}, "aws:kms"), ({"ServerSideEncryption": "AES256"}, "AES256")):
        s3.copy({"Bucket": "sealed", "Key": "own"}, "sealed", "copy", ExtraArgs={**of_source, **extra})
        assert (download("copy"), s3.head_object(Bucket="sealed", Key="copy")["ServerSideEncryption"]) == (body, mode)
try:
    s3.get_object(Bucket="sealed", Key="own")
except ClientError as error:
    print(error.response["Error"]["Code"])
"""


def test_boto3_transfers_and_copies_in_every_mode(cluster):
    assert Command(python_with("s3"), s3.environ(cluster)).output(["-c", WITH_BOTO3]) == "InvalidRequest\n"


@pytest.fixture
def with_https(tmp_path):
    """rclone refuses to send a customer's key over plain HTTP."""
    with closing(Cluster(tmp_path / "cluster", nodes=1, replicas=1)) as cluster:
        yield cluster.start("--no-daemons", "--tls-self-signed")


def test_rclone_uses_a_customers_key(with_https, tmp_path):
    cluster = with_https
    rclone = s3.Rclone(cluster, tmp_path).command.output
    source, target = tmp_path / "source", tmp_path / "target"
    source.mkdir()
    files = {"empty": b"", "small": b"text", "large": os.urandom(11 << 20)}
    for name, body in files.items():
        (source / name).write_bytes(body)
    once = ["--retries", "1", "--low-level-retries", "1", "--ca-cert", str(cluster.directory.etc / "tls/ca.crt")]
    once += ["--s3-endpoint", cluster.endpoint.replace("http:", "https:")]
    keyed = [*once, "--s3-sse-customer-algorithm", "AES256", "--s3-sse-customer-key", "k" * 32]
    rclone(["copy", *keyed, "--s3-upload-cutoff", "5M", str(source), "here:rclone-sealed/a"])
    rclone(["copy", *keyed, "here:rclone-sealed/a", "here:rclone-sealed/b"])
    rclone(["copy", *keyed, "here:rclone-sealed/b", str(target)])
    assert {path.name: path.read_bytes() for path in target.iterdir()} == files
    with pytest.raises(ClientFailed, match="400"):
        rclone(["copy", *once, "here:rclone-sealed/a", str(tmp_path / "without")])
