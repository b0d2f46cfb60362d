"""One cluster with its console and one Chromium for all tests here. Each test starts with a new session."""

import sys
from contextlib import contextmanager
from functools import partial

import pytest

from objstore.cluster.directory import STORAGE_KINDS
from tests.clients.tools import browser, python_with
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, until

KEY = "key-of-the-owner"


@pytest.fixture(scope="package")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("browser") / "c", nodes=1, replicas=1, has_console=True) as found:
        yield found


@contextmanager
def restless_cluster(directory, **options):
    """One whose rings change, and whose replicators see to it at once."""
    with Cluster(directory, part_power=3, has_console=True, **options) as found:
        for kind in STORAGE_KINDS:
            found.configure(f"{kind}-replicator", "interval", 1, kind=kind)
        found.reload()
        yield found


@pytest.fixture(scope="package")
def programs():
    return browser_programs()


def browser_programs():
    """(Chromium, its driver); selenium can be imported from here on. Raises ToolsMissing."""
    found = browser()
    (site_packages,) = python_with("selenium").parents[1].glob("lib/python*/site-packages")
    # Last: of packages that both environments have, this one's count.
    sys.path.append(str(site_packages))
    return found


@pytest.fixture(scope="package")
def chromium(programs, tmp_path_factory):
    from tests.browser.person import started

    driver = started(*programs, tmp_path_factory.mktemp("chromium"))
    yield driver
    driver.quit()


@pytest.fixture
def stranger(programs, tmp_path):
    """A second user with a separate Chromium, which shares no state with the first."""
    from tests.browser.person import Person, started

    with started(*programs, tmp_path / "profile") as driver:
        yield Person(driver, tmp_path / "strangers-downloads")


@pytest.fixture
def person(chromium, tmp_path):
    from tests.browser.person import Person

    return Person(chromium, tmp_path / "downloads")


@pytest.fixture
def user(cluster, person):
    """The owner of an account in which nothing is."""
    name = f"of-{person.number}:owner"
    cluster.add_user(name, KEY, ".admin")
    headers = {"X-Storage-User": name, "X-Storage-Pass": KEY}
    until(lambda: cluster.raw_request("GET", "/auth/v1.0", headers=headers)[0] == 200, "the proxy knows the user")
    return name


@pytest.fixture
def owner(cluster, person, user):
    """That user, logged in."""
    person.opens(cluster.console_url)
    person.logs_in(user, KEY)
    return person


@pytest.fixture
def operator(cluster, person):
    """Who administers the cluster, logged in."""
    person.opens(cluster.console_url)
    person.logs_in("cluster:admin", cluster.key("cluster:admin"))
    person.follows("Status")
    return person


@pytest.fixture
def ask(cluster, user):
    """ask("PUT", "/container/object", b"…"): (status, headers, body), by another client of the same user."""
    return partial(cluster.request, user=user)


@pytest.fixture
def s3(cluster, user):
    """An S3 client of the same user."""
    return Client(cluster.address, Signer(user, KEY))
