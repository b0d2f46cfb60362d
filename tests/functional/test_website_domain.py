"""--website-domain of `objstore init` and `up`, and the hosts that it turns into websites."""

import pytest

from tests.s3.bucket_settings import INDEX, put_website
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_only_the_operators_domains_serve_websites(tmp_path):
    options = ["--website-domain", "Sites.Example, www.example.org"]
    with Cluster(tmp_path / "c", nodes=1, replicas=1, options=options) as cluster:

        def visit(host, path="/"):
            return Client(cluster.address, None, host).get(path, {"X-Auth-Token": cluster.token()}).body

        s3 = Client(cluster.address, Signer("admin:admin", cluster.key()))
        for name in ("blog", "www.example.org", "api.example.org"):
            cluster.request("PUT", f"/{name}")  # PutBucketWebsite has to claim the bucket name.
            s3.put(f"/{name}/index.html", name.encode(), {"x-amz-acl": "public-read"})
            assert put_website(s3, f"/{name}", INDEX).status == 200
        assert [visit("blog.sites.example"), visit("www.example.org:80")] == [b"blog", b"www.example.org"]
        assert b"blog\n" in visit("api.example.org", "/v1/AUTH_admin")
        assert b"AccessDenied" in visit("blog.sites.example", "/v1/AUTH_admin")

        cluster.stop()
        code, _, error = cluster.objstore("up", cluster.directory.root, "--website-domain", "localhost")
        assert (code, "is the storage_domain" in error) == (2, True)
        cluster.start("--website-domain", "other.example")
        assert visit("blog.other.example") == b"blog"

        cluster.stop()
        cluster.configure("DEFAULT", "website_domain", "")
        cluster.start()
        refused = put_website(s3, "/blog", INDEX)
        assert (refused.status, b"website_domain" in refused.body) == (501, True)
