"""A `strong` cluster with one `available` policy reports that to clients of both APIs and to its operator."""

import pytest

from objstore.cluster.local.servers import scan_servers
from tests.s3.signing import Signer
from tests.support.cluster import Cluster
from tests.support.s3 import signed_headers

pytestmark = pytest.mark.cluster
SAID = "x-objstore-consistency"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    found = Cluster(tmp_path_factory.mktemp("consistency") / "c", nodes=3, policies=["firm:3", "loose:2"])
    found.configure("proxy-server:policy:1", "consistency", "available")
    with found:
        found.request("PUT", "/firm")
        found.request("PUT", "/loose", headers={"X-Storage-Policy": "loose"})
        yield found


@pytest.mark.parametrize(("container", "said"), [("firm", None), ("loose", "available")])
def test_answers_that_promise_nothing_say_so(cluster, container, said):
    path, signer = f"/{container}/o", Signer("admin:admin", cluster.key())
    for method, status in (("GET", 404), ("PUT", 201), ("HEAD", 200), ("POST", 202)):
        found = cluster.request(method, path)
        assert (found[0], found[1].get(SAID)) == (status, said)
    signed = signed_headers(signer, "{}:{}".format(*cluster.address), "GET", path)
    found = cluster.raw_request("GET", path, headers={name: signed[name] for name in signed if name.lower() != "host"})
    assert (found[0], found[1].get(SAID)) == (200, said)
    assert SAID not in cluster.request("GET", f"/{container}")[1]


@pytest.mark.sampled
@pytest.mark.parametrize("options", [(), ("--all",)])
def test_status_says_what_is_promised(cluster, options):
    said = cluster.objstore("status", cluster.directory.root, *options)[1]
    assert "Consistency is strong: " in said and "  objects of policy loose are available: " in said


def test_storage_servers_say_that_they_take_part(cluster):
    for server in scan_servers(cluster.directory):
        if server.node != "-":
            assert ("X-Objstore-Consistency", "strong") in cluster.ask("OPTIONS", "/", address=server.address).headers
