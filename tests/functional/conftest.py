"""The endpoint of the black-box suite: ours by default, any by --auth-url.

    pytest tests/functional                                    starts what `objstore up` creates, with two policies
    pytest tests/functional --auth-url http://host:8080/auth/v1.0 --swift-users users.toml
    pytest tests/functional --memory-engine                    the tests that share the cluster, on the memory engine
    pytest tests/functional --erasure 2+2                      the same tests, on erasure-coded policies

users.toml names who does what, each as `name = ["account:user", "key"]`: owner (of an account), member (of the same,
without rights), stranger (owner of another account), reseller (administrator of all). Without it they are those below.
"""

import tomllib
from pathlib import Path

import pytest

from tests.functional.api import Swift
from tests.functional.pipelines import with_optional_filters
from tests.support.cluster import like_a_newcomers, node_count
from tests.support.memory_cluster import object_files, use_memory_engine
from tests.support.quiet_daemons import quiet_daemons

USERS = {
    "owner": ("black:owner", "key-of-the-owner-0123456789", ".admin"),
    "member": ("black:member", "key-of-the-member-0123456789", ""),
    "stranger": ("white:stranger", "key-of-the-stranger-0123456789", ".admin"),
    "reseller": ("admin:reseller", "key-of-the-reseller-0123456789", ".reseller_admin"),
}


def pytest_addoption(parser):
    group = parser.getgroup("swift", "the endpoint of tests/functional")
    group.addoption("--auth-url", default=None, help="where tokens are given; without it a cluster of ours is started")
    group.addoption("--swift-users", default=None, help="TOML file of users (tests/functional/conftest.py)")


def pytest_collection_modifyitems(config, items):
    """Tests that start their own servers do not use these options, so such a run leaves them out."""
    if any(map(config.getoption, ("--memory-engine", "--erasure", "--shard-size"))):
        here = Path(__file__).parent
        items[:] = [item for item in items if "our_cluster" in item.fixturenames or here not in item.path.parents]


@pytest.fixture(scope="package")
def our_cluster(request, tmp_path_factory):
    """The cluster that is started where no other endpoint is given; None where one is."""
    if request.config.getoption("--auth-url", default=None) is not None:
        yield None
        return
    is_in_memory, scheme = request.config.getoption("--memory-engine"), request.config.getoption("--erasure")
    options = ["--policy", f"gold:{scheme or 3}", "--policy", f"silver:{scheme or 3}"]
    if scheme:
        options += ["--nodes", node_count(scheme)]
    cluster = like_a_newcomers(tmp_path_factory.mktemp("functional") / "cluster", *options)
    for name, key, group in USERS.values():
        cluster.add_user(name, key, *([group] if group else []))
    with_optional_filters(cluster)
    quiet_daemons(cluster)
    if is_in_memory:
        use_memory_engine(cluster, interval_s=10)
    cluster.wait_for_slow_nodes()
    with cluster:
        yield cluster
    assert not (is_in_memory and object_files(cluster))


@pytest.fixture(scope="package")
def endpoint(request, our_cluster):
    """(auth URL, users): of the endpoint under test."""
    users = {name: value[:2] for name, value in USERS.items()}
    file = request.config.getoption("--swift-users", default=None)
    if file is not None:
        users |= {name: tuple(value) for name, value in tomllib.loads(Path(file).read_text()).items()}
    return request.config.getoption("--auth-url", default=None) or our_cluster.auth_url, users


@pytest.fixture(scope="package")
def swift(endpoint, our_cluster):
    """Who asks whom: swift.owner, swift.member, swift.stranger, swift.reseller, swift.anonymous.

    At the end, the logs of a cluster of ours are searched for every secret that was sent (tests/functional/secrets.py).
    """
    found = Swift(*endpoint, is_thrown_away=our_cluster is not None)
    yield found
    found.close()
    if our_cluster is not None:
        told = found.secrets.in_text(our_cluster.logs())
        assert not told, f"in the logs of the cluster: {told}"


@pytest.fixture(scope="package")
def owner(swift):
    return swift.owner


@pytest.fixture
def container(owner):
    """A fresh container of the owner's; whatever is in it is gone afterwards."""
    name = owner.new_container()
    yield name
    owner.tidy(name)


@pytest.fixture(scope="module")
def shelf(owner):
    """The same for a whole module, whose tests do not get into each other's way there."""
    name = owner.new_container()
    yield name
    owner.tidy(name)
