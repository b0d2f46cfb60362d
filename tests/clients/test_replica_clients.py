"""boto3 sees the same versions in two clusters of real processes, which have different root secrets."""

import pytest

from tests.clients import s3, tools
from tests.clients.drivers import Command
from tests.support.cluster import Cluster
from tests.support.cluster_pair import KEYS, ClusterPair

pytestmark = [pytest.mark.cluster, pytest.mark.long]
_CLIENTS = """
import base64, hashlib, io, random, sys, time
import boto3
from boto3.s3.transfer import TransferConfig
source, target = (boto3.client("s3", endpoint_url=url) for url in sys.argv[1:])
"""
_CREATE = """
for client in (source, target):
    client.create_bucket(Bucket="box", ObjectLockEnabledForBucket=True)
"""
_COMPARE = """
body, parts = random.Random(1).randbytes(11 << 20), TransferConfig(multipart_chunksize=5 << 20)
secret, digest = (base64.b64encode(each).decode() for each in (bytes(32), hashlib.md5(bytes(32)).digest()))
customer = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": secret, "SSECustomerKeyMD5": digest}
locked = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": "2100-01-01T00:00:00Z", "Tagging": "a=b"}
source.put_object(Bucket="box", Key="ü/whole", Body=body, ServerSideEncryption="AES256", Metadata={"a_": "b"}, **locked)
source.upload_fileobj(io.BytesIO(body), "box", "parts", {"ChecksumAlgorithm": "SHA256", **customer}, Config=parts)
source.put_object_legal_hold(Bucket="box", Key="parts", LegalHold={"Status": "ON"})
source.put_object(Bucket="box", Key="deleted", Body=b"x")
source.delete_object(Bucket="box", Key="deleted")

def seen(client):
    found = [client.list_object_versions(Bucket="box")]
    for key, options in (("ü/whole", {}), ("parts", customer)):
        found.append(client.get_object(Bucket="box", Key=key, ChecksumMode="ENABLED", **options))
        assert found[-1].pop("Body").read() == body
        found.append(client.get_object_attributes(Bucket="box", Key=key, ObjectAttributes=["ObjectParts"], **options))
    return [{name: each[name] for name in each.keys() - {"ResponseMetadata", "ReplicationStatus"}} for each in found]

def is_copied():
    heads = [source.head_object(Bucket="box", Key="ü/whole"), source.head_object(Bucket="box", Key="parts", **customer)]
    listing = target.list_object_versions(Bucket="box")
    is_listed = "DeleteMarkers" in listing and len(listing.get("Versions", ())) == 3
    return is_listed and all(each["ReplicationStatus"] == "COMPLETED" for each in heads)

deadline = time.monotonic() + 120
while not is_copied():
    assert time.monotonic() < deadline, "the versions have not been copied"
    time.sleep(0.5)
assert seen(target) == seen(source), (seen(target), seen(source))
assert target.head_object(Bucket="box", Key="ü/whole")["ReplicationStatus"] == "REPLICA"
"""


def test_boto3_reads_replicas_like_their_originals(tmp_path):
    with ClusterPair(*(Cluster(tmp_path / name, nodes=1, replicas=1) for name in ("source", "target"))) as pair:
        environ = s3.environ(pair.source) | {"AWS_ACCESS_KEY_ID": KEYS[0], "AWS_SECRET_ACCESS_KEY": KEYS[1]}
        python, endpoints = Command(tools.python_with("s3"), environ), (pair.source.endpoint, pair.target.endpoint)
        python.output(["-c", _CLIENTS + _CREATE, *endpoints])
        pair.replicate("box")
        python.output(["-c", _CLIENTS + _COMPARE, *endpoints])
        for cluster in (pair.source, pair.target):
            cluster.assert_no_traceback()
