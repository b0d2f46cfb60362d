"""A running store notices a user whom an edit removes, and its commands leave nothing to a namesake."""

from dataclasses import replace
from urllib.parse import urlsplit

import pytest

from objstore.admin.users.removals import FILE_NAME
from tests.s3.client import Client
from tests.s3.signing import Signer
from tests.support.cluster import Cluster, until
from tests.support.iam import FORM, form

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_shares_and_links_end_with_their_user(tmp_path):
    def done(*words):
        code, output, error = cluster.objstore(*words, "--cluster", cluster.directory.root)
        assert code == 0, error
        return output

    with Cluster(tmp_path / "cluster", nodes=1, replicas=1) as cluster:
        owner, bob = (
            Client(cluster.address, Signer(*each)) for each in (("admin:admin", cluster.key()), ("b:bob", "k"))
        )
        assert [owner.ask("PUT", path, body).status for path, body in (("/box", b""), ("/box/a", b"a"))] == [200, 200]
        done("user", "add", "b:bob", "--key", "k")
        done("share", "add", "box", "--to", "b:bob")
        assert bob.get("/box/a").status == 200
        file = cluster.directory.proxy_conf
        text = file.read_text()
        assert "b:bob" in (cluster.directory.etc / FILE_NAME).read_text()
        file.write_text(text.replace("user_b_bob =", "# user_b_bob ="))
        until(lambda: "generation_user_b_bob = 1" in file.read_text(), "the node has noticed the removal")
        until(lambda: bob.get("/").status == 403, "the proxy has noticed it")
        file.write_text(file.read_text().replace("# user_b_bob =", "user_b_bob ="))
        until(lambda: bob.get("/").status == 200, "the namesake exists")
        assert (bob.get("/box/a").status, done("share", "list", "box")) == (403, "not shared\n")
        done("share", "add", "box", "--to", "b:bob")
        assert (bob.get("/box/a").status, done("share", "list", "box")) == (200, "read   b:bob\n")

        done("user", "add", "admin:ann", "--key", "k")
        links = [
            urlsplit(done("temp-url", "box/a", "--make-key", "--user", each).strip())
            for each in ("admin:ann", "admin:admin")
        ]
        anyone = Client(cluster.address, None)
        assert [anyone.get(f"{each.path}?{each.query}").status for each in links] == [200, 200]
        done("user", "remove", "admin:ann")
        until(lambda: anyone.get(f"{links[0].path}?{links[0].query}").status == 401, "the author's link has ended")
        assert anyone.get(f"{links[1].path}?{links[1].query}").status == 200

        iam = Client(cluster.address, replace(owner.signer, service="iam"))
        assert iam.ask("POST", "/", form("CreateUser", UserName="eve"), {"content-type": FORM}).status == 200
        code, _, error = cluster.objstore("user", "add", cluster.directory.root, "admin:eve", "--key", "k")
        assert code == 1 and "already has the IAM user eve" in error
        cluster.assert_no_traceback()
