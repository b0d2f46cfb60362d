"""The native format of versions with a proxy that reads its node's drives itself, as that of a new cluster does."""

import pytest

from tests.support.cluster import Cluster

pytestmark = pytest.mark.cluster


@pytest.mark.parametrize("policy", ["gold:3", pytest.param("gold:2+2", marks=pytest.mark.long)])
def test_the_body_of_an_object_is_not_taken_for_a_page_of_entries(tmp_path, policy):
    cluster = Cluster(tmp_path / "c", nodes=4, policies=(policy,), reads_drives=True, combines_daemons=True)
    with cluster:
        assert cluster.request("PUT", "/b", None, {"X-Versions-Enabled": "true"})[0] == 201
        for key, body in (("/b/plain", "new"), ("/b/like-a-page", '["0000000000.00000/0",[],0,[],0]')):
            old, new = (cluster.request("PUT", key, each)[1]["x-object-version-id"] for each in (b"old", body.encode()))
            assert cluster.request("DELETE", key, query=f"?version-id={new}")[0] == 204
            assert cluster.request("GET", key)[0] == 404
            assert cluster.request("GET", key, query=f"?version-id={old}")[2] == b"old"
        cluster.assert_no_traceback()
