import pytest

from tests.support.both_apis import USERS, Site
from tests.support.iam import Iam, MockIssuer
from tests.support.storage_nodes import StorageNodes

MORE_USERS = {
    "user_main_root": "secret .reseller_admin",
    "user_main_auditor": "secret auditors",
    "user_main_reader": "secret .read:granted",
    "user_main_second": "secret .admin",
    "access_key_EXPIRING": "main:owner a-secret-of-some-length until=2999-01-01T00:00:00Z",
}


@pytest.fixture(scope="package")
def issuer():
    with MockIssuer() as found:
        yield found


@pytest.fixture(scope="package")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1, replicas=1) as found:
        yield found


@pytest.fixture(scope="package")
def site(nodes, issuer):
    return Site(nodes.proxy(), USERS | MORE_USERS, openid_issuers=issuer.url)


@pytest.fixture(scope="package")
def iam(site):
    return Iam(site)


@pytest.fixture(scope="package")
def bucket(site):
    """A bucket of the account `main` without access settings. It has the object `a`."""
    name = site.bucket()
    assert site.s3("main:owner", "PUT", f"/{name}/a", b"content").status == 200
    return name
