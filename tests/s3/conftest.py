"""The endpoint of the suite: an objstore cluster by default, or any other endpoint that the options name.

    pytest tests/s3                                                     starts what `objstore up` creates
    pytest tests/s3 --erasure 2+2                                       the same with an erasure-coded default policy
    python -m tests.s3 http://host:port --access KEY --secret SECRET    the same for another endpoint
    python -m tests.s3 --minio PROGRAM                                  the same for a MinIO that it starts

The client `main` may create buckets, `alt` is a user of another account, and `nobody` is anonymous.
"""

import itertools
import time
import uuid
from urllib.parse import urlsplit

import pytest

from tests.s3 import differences
from tests.s3.client import Client
from tests.s3.minio import KMS_KEY, running_minio
from tests.s3.signing import Signer
from tests.support.cluster import like_a_newcomers, node_count
from tests.support.encryption import add_named_keys
from tests.support.quiet_daemons import quiet_daemons

USERS = {"main": ("main:user", "secret-of-main-0123456789"), "alt": ("alt:user", "secret-of-alt-0123456789")}
_numbers = itertools.count(1)


def pytest_addoption(parser):
    group = parser.getgroup("s3", "the endpoint of tests/s3")
    group.addoption("--s3-endpoint", default=None, help="http://host:port; without it a cluster of ours is started")
    group.addoption("--s3-minio", default=None, help="a MinIO server program, which is started instead of a cluster")
    group.addoption("--s3-peer", default=None, choices=["minio"], help="what --s3-endpoint is, if it is a known peer")
    group.addoption("--s3-domain", default="localhost", help="whose subdomains name buckets")
    group.addoption("--s3-page", default=None, help="write what is served to this file, in Markdown")
    for user in USERS:
        group.addoption(f"--s3-{user}", default=None, help=f"ACCESS,SECRET of {user}")


def pytest_configure(config):
    config.addinivalue_line("markers", f"{differences.MARK}: MinIO behaves differently (tests/s3/differences.py)")


def _is_minio(config):
    return config.getoption("--s3-minio") is not None or config.getoption("--s3-peer") == "minio"


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Runs before -k deselects anything. A single case that is named on the command line hides the other cases."""
    if _is_minio(config) and not any("[" in each for each in config.args) and (unused := differences.unused(items)):
        raise pytest.UsageError(f"records of differences that cover no test: {unused}")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    difference = differences.difference_of(item) if _is_minio(item.config) else None
    if difference is not None:
        differences.judge(difference, call, report)
    return report


@pytest.fixture(scope="package")
def is_minio(request):
    return _is_minio(request.config)


@pytest.fixture(scope="package")
def is_ours(request):
    """Whether the suite has started its own cluster."""
    return request.config.getoption("--s3-endpoint") is None and request.config.getoption("--s3-minio") is None


@pytest.fixture(scope="package")
def endpoint(request, tmp_path_factory):
    """Its address."""
    given = request.config.getoption("--s3-endpoint")
    if given is not None:
        parts = urlsplit(given)
        yield parts.hostname, parts.port or 80
        return
    program = request.config.getoption("--s3-minio")
    if program is not None:
        domain = request.config.getoption("--s3-domain")
        with running_minio(program, tmp_path_factory.mktemp("minio"), USERS["main"], domain) as address:
            yield address
        return
    scheme = request.config.getoption("--erasure")
    options = ["--nodes", node_count(scheme), "--policy", f"cold:{scheme}"] if scheme else []
    cluster = like_a_newcomers(tmp_path_factory.mktemp("s3") / "cluster", *options)
    for name, key in USERS.values():
        cluster.add_user(name, key, ".admin")
    add_named_keys(cluster, KMS_KEY)
    quiet_daemons(cluster)
    cluster.wait_for_slow_nodes()
    with cluster:
        yield cluster.address


def _client(request, endpoint, user):
    given = request.config.getoption(f"--s3-{user}")
    if given is None and user != "main" and _is_minio(request.config):
        pytest.skip("MinIO has only one account")
    if given is None and request.config.getoption("--s3-endpoint") is not None:
        pytest.skip(f"needs --s3-{user}")
    return Client(endpoint, Signer(*(given.split(",", 1) if given else USERS[user])))


@pytest.fixture(scope="package")
def main(request, endpoint):
    return _client(request, endpoint, "main")


@pytest.fixture(scope="package")
def alt(request, endpoint):
    return _client(request, endpoint, "alt")


@pytest.fixture(scope="package")
def nobody(endpoint):
    return Client(endpoint, None)


@pytest.fixture(scope="package")
def domain(request):
    return request.config.getoption("--s3-domain")


@pytest.fixture(scope="package")
def new_name():
    """Generates unused bucket names."""
    run = uuid.uuid4().hex[:10]
    return lambda: f"suite-{run}-{next(_numbers)}"


def _bucket(client, name):
    assert client.put(f"/{name}").status == 200
    yield f"/{name}"
    client.empty(f"/{name}")
    assert client.delete(f"/{name}").status == 204


@pytest.fixture(scope="module")
def bucket(main, new_name):
    """Of the tests of a module: its path, /name."""
    yield from _bucket(main, new_name())


@pytest.fixture
def empty_bucket(main, new_name):
    """Of one test."""
    yield from _bucket(main, new_name())


@pytest.fixture
def key(bucket):
    """A target that no other test uses."""
    return f"{bucket}/key-{next(_numbers)}"


@pytest.fixture
def chunked_put(main):
    """put(target, framed, size, trailer): a PUT in signed chunks; framed(signer, seed) gives the body as it is sent."""

    def put(target, framed, size, trailer="", headers=()):
        content = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" + ("-TRAILER" if trailer else "")
        now_s = time.time()
        sent = {
            "Host": main.host_header,
            "content-encoding": "aws-chunked",
            "x-amz-decoded-content-length": str(size),
            **({"x-amz-trailer": trailer} if trailer else {}),
            **dict(headers),
        }
        sent |= main.signer.header("PUT", target, sent, content, now_s)
        body = framed(main.signer.chunks(now_s), sent["authorization"].rpartition("=")[2])
        return main.send("PUT", target, body, sent | {"Content-Length": str(len(body))})

    return put
