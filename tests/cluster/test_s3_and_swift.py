"""Quotas and shared containers that are set through the Swift API, as S3 clients of a real cluster see them."""

import time

import pytest

from tests.s3.client import Client
from tests.s3.signing import UNSIGNED, Signer
from tests.s3.uploads import Upload
from tests.support.cluster import Cluster, objstore

pytestmark = pytest.mark.cluster

KEY = "secret-0123456789"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    made = Cluster(tmp_path_factory.mktemp("s3") / "cluster", nodes=1, replicas=1)
    for account in ("ann", "bob", "limited", "unused"):
        made.add_user(f"{account}:user", KEY, ".admin")
    made.add_user("operator:user", KEY, ".admin", ".reseller_admin")
    with made:
        yield made


def s3(cluster, account):
    return Client(cluster.address, Signer(f"{account}:user", KEY))


def swift_post(cluster, account, path, headers):
    login = {"X-Auth-User": f"{account}:user", "X-Auth-Key": KEY}
    token = cluster.raw_request("GET", "/auth/v1.0", headers=login)[1]["x-auth-token"]
    assert cluster.raw_request("POST", path, headers={"X-Auth-Token": token, **headers})[0] == 204


def command(cluster, account, *arguments):
    """(exit code, stdout, stderr) of an objstore command."""
    login = {"ST_AUTH": "http://{}:{}/auth/v1.0".format(*cluster.address), "ST_USER": f"{account}:user", "ST_KEY": KEY}
    return objstore(*arguments, environ=login)


def put_of_unknown_length(client, target, body):
    headers = {"Host": client.host_header, "Transfer-Encoding": "chunked"}
    headers |= client.signer.header("PUT", target, headers, UNSIGNED, time.time())
    return client.send("PUT", target, b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body), headers)


def test_every_kind_of_write_names_the_quota_of_the_bucket(cluster):
    ann = s3(cluster, "ann")
    ann.put("/small")
    ann.put("/small/a", b"12345678")
    upload = Upload(ann, "/small/parts")
    source = {"x-amz-copy-source": "/small/a"}
    swift_post(cluster, "ann", "/v1/AUTH_ann/small", {"X-Container-Meta-Quota-Bytes": "10"})
    for refused in (
        ann.put("/small/b", b"123"),
        put_of_unknown_length(ann, "/small/b", b"123"),
        ann.put("/small/b", headers=source),
        upload.put(1, b"123"),
        upload.put(1, headers=source),
    ):
        assert (refused.status, refused.code) == (400, "EntityTooLarge")
        assert refused.texts("Message") == ["Upload exceeds quota. The bucket's quota is 10 bytes, with 8 in use."]
    assert upload.put(1, b"1").status == 200
    quotas = {"X-Container-Meta-Quota-Bytes": "", "X-Container-Meta-Quota-Count": "1"}
    swift_post(cluster, "ann", "/v1/AUTH_ann/small", quotas)
    for refused in (ann.put("/small/b"), upload.complete()):
        assert refused.texts("Message") == ["Upload exceeds quota. The bucket's quota is 1 object, with 1 in use."]


def test_a_write_names_the_quota_of_the_account(cluster):
    limited = s3(cluster, "limited")
    limited.put("/limited")
    swift_post(cluster, "operator", "/v1/AUTH_limited", {"X-Account-Quota-Bytes": "2", "X-Account-Quota-Count": "0"})
    assert limited.put("/limited/a", b"123").texts("Message") == [
        "Upload exceeds quota. The account's quota is 2 bytes, with 0 in use. "
        "The account's quota is 0 objects, with 0 in use."
    ]


def test_what_cp_created_is_shared_by_its_bucket_name_unless_that_is_taken(cluster, tmp_path):
    for account in ("ann", "bob"):
        (tmp_path / "cat.jpg").write_text(account)
        assert command(cluster, account, "cp", tmp_path / "cat.jpg", "objstore:photos/cat.jpg")[0] == 0
    assert command(cluster, "ann", "share", "add", "photos", "--to", "limited")[::2] == (0, "")
    assert s3(cluster, "limited").get("/photos/cat.jpg").body == b"ann"
    assert command(cluster, "ann", "share", "add", "photos", "--public", "--yes")[0] == 0
    assert Client(cluster.address, None).get("/photos/cat.jpg").body == b"ann"
    for _ in ("first", "with the ACL unchanged"):
        code, _, said = command(cluster, "bob", "share", "add", "photos", "--to", "limited")
        assert code == 0 and "Another account has the S3 bucket name 'photos'" in said
    assert s3(cluster, "bob").get("/photos/cat.jpg").body == b"bob"


def test_an_account_that_has_stored_nothing_can_be_granted_access(cluster):
    assert s3(cluster, "ann").put("/granted", headers={"x-amz-grant-read": 'id="unused"'}).status == 200
    assert s3(cluster, "unused").get("/granted").status == 200
