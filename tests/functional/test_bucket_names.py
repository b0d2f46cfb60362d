"""Bucket names are unique in a cluster, even when clients claim one concurrently."""

import http.client
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.s3.signing import Signer
from tests.support.cluster import Cluster
from tests.support.s3 import signed_headers

pytestmark = pytest.mark.cluster
ACCOUNTS = 8


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("names") / "cluster", proxy_workers=2)
    for number in range(ACCOUNTS):
        cluster.configure("filter:tempauth", f"user_a{number}_u", f"key{number} .admin")
    with cluster:
        yield cluster


def ask(cluster, number, method, target):
    host, port = cluster.address
    headers = signed_headers(Signer(f"a{number}:u", f"key{number}"), f"{host}:{port}", method, target)
    connection = http.client.HTTPConnection(host, port, timeout=60)
    try:
        connection.request(method, target, headers=headers)
        answer = connection.getresponse()
        return answer.status, answer.read()
    finally:
        connection.close()


def test_of_many_who_create_a_bucket_at_once_one_gets_it(cluster):
    with ThreadPoolExecutor(ACCOUNTS) as pool:
        for attempt in range(4):
            target = f"/wanted-{attempt}"
            answers = list(pool.map(lambda number, at=target: ask(cluster, number, "PUT", at), range(ACCOUNTS)))
            statuses = [status for status, _ in answers]
            assert sorted(statuses) == [200] + [409] * (ACCOUNTS - 1), answers
            assert all(b"BucketAlreadyExists" in body for status, body in answers if status == 409)


def test_a_name_is_free_again_when_its_bucket_is_gone(cluster):
    assert ask(cluster, 0, "PUT", "/passed-on")[0] == 200
    assert ask(cluster, 1, "PUT", "/passed-on")[0] == 409
    assert ask(cluster, 0, "DELETE", "/passed-on")[0] == 204
    assert ask(cluster, 1, "PUT", "/passed-on")[0] == 200
    assert ask(cluster, 1, "HEAD", "/passed-on")[0] == 200
    assert ask(cluster, 0, "HEAD", "/passed-on")[0] == 403, "it is there, and somebody else's"


def test_containers_that_exist_are_buckets_of_their_account(cluster):
    login = cluster.login("a2:u")
    assert cluster.ask("PUT", f"{login.path}/Old_Name", {"X-Auth-Token": login.token}).status == 201
    assert ask(cluster, 2, "HEAD", "/Old_Name")[0] == 200
    assert ask(cluster, 3, "HEAD", "/Old_Name")[0] == 404
