"""The parts of multipart uploads count towards their bucket exactly once, wherever a size or a count is shown."""

import itertools
import json
from email.utils import parsedate_to_datetime

import pytest

from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, objstore, until
from tests.support.s3_uploads import wanted

pytestmark = pytest.mark.cluster

PARTS = (5 << 20, 1000)
SIZE = sum(PARTS)
KEY = "secret-0123456789"
USERS = [f"user{number}:owner" for number in range(5)]
VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
_numbers = itertools.count()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("usage") / "cluster", nodes=1, replicas=1, consistency="strong")
    for user in USERS:
        cluster.add_user(user, KEY, ".admin")
    cluster.configure("app:container-server", "report_interval", 0.05, kind="container")
    cluster.configure("app:proxy-server", "max_containers_per_account", 2)
    with cluster:
        yield cluster


class Bucket:
    """The only bucket of a new account, which may have two containers."""

    def __init__(self, cluster):
        number = next(_numbers)
        self.cluster, self.user, self.name = cluster, USERS[number], f"bucket-{number}"
        self.s3 = Client(cluster.address, Signer(self.user, KEY))
        assert self.s3.put(f"/{self.name}").status == 200

    def swift(self, method, path="", **more):
        return self.cluster.request(method, path, user=self.user, **more)

    def upload(self):
        path = f"/{self.name}/big"
        (upload,) = self.s3.ask("POST", f"{path}?uploads").texts("UploadId")
        etags = {
            number: self.s3.ask("PUT", f"{path}?partNumber={number}&uploadId={upload}", bytes(size)).headers["etag"]
            for number, size in enumerate(PARTS, 1)
        }
        done = self.s3.ask("POST", f"{path}?uploadId={upload}", wanted(etags))
        assert (done.status, done.code) == (200, "")

    def command(self, *arguments):
        environ = {"ST_AUTH": self.cluster.auth_url, "ST_USER": self.user, "ST_KEY": KEY}
        code, output, error = objstore(*arguments, "--json", environ=environ)
        assert code == 0, error
        return json.loads(output)

    def check(self, size, *, listed_count, account_count, container_count=1):
        def listed():
            return [(row["bytes"], row["count"]) for row in json.loads(self.swift("GET", query="?format=json")[2])]

        expected = [container_count, account_count, size]

        def totals(prefix):
            headers = self.swift("HEAD")[1]
            return [int(headers[f"{prefix}-{name}"]) for name in ("container-count", "object-count", "bytes-used")]

        assert self.command("stat", self.name)["headers"]["x-container-bytes-used"] == str(size)
        until(lambda: (listed(), totals("x-account")) == ([(size, listed_count)], expected), "the account agrees")
        assert self.command("ls") == {"name": self.name, "bytes": size, "objects": listed_count}
        policy = self.swift("HEAD", f"/{self.name}")[1]["x-storage-policy"].lower()
        assert totals(f"x-account-storage-policy-{policy}") == expected


@pytest.fixture
def bucket(cluster):
    return Bucket(cluster)


def test_a_multipart_object_is_one_object_of_its_real_size(bucket):
    bucket.upload()
    bucket.check(SIZE, listed_count=1, account_count=1)
    assert bucket.s3.get(f"/{bucket.name}").texts("Contents/Size") == [str(SIZE)]
    assert bucket.swift("COPY", f"/{bucket.name}/big", headers={"Destination": f"{bucket.name}/copy"})[0] == 201
    assert bucket.swift("POST", f"/{bucket.name}/big", headers={"Content-Type": "a/b"})[0] == 202
    bucket.check(2 * SIZE, listed_count=2, account_count=2)
    assert bucket.swift("PUT", "/second")[0] == 201


def test_a_multipart_version_has_its_real_size(bucket):
    assert bucket.s3.ask("PUT", f"/{bucket.name}?versioning", VERSIONING).status == 200
    bucket.upload()
    bucket.check(SIZE, listed_count=1, account_count=1)
    bucket.upload()
    bucket.check(2 * SIZE, listed_count=1, account_count=1)


def test_a_multipart_object_fits_a_quota_of_its_size_and_frees_it_when_replaced(bucket):
    quotas = {"X-Container-Meta-Quota-Bytes": str(SIZE), "X-Container-Meta-Quota-Count": "1"}
    assert bucket.swift("POST", f"/{bucket.name}", headers=quotas)[0] == 204
    bucket.upload()
    assert bucket.swift("PUT", f"/{bucket.name}/other", body=b"x")[0] == 413
    assert bucket.swift("PUT", f"/{bucket.name}/big", body=bytes(100_000))[0] == 201


def test_last_modified_of_a_container_moves_with_a_post(bucket):
    path = f"/{bucket.name}"

    def modified(method):
        return parsedate_to_datetime(bucket.swift(method, path)[1]["last-modified"])

    created = modified("HEAD")
    until(lambda: bucket.swift("POST", path)[0] == 204 and modified("HEAD") > created, "it moves", poll_s=0.2)
    assert modified("GET") == modified("HEAD")
