"""The response to a POST of an account that only a minority of the replicas has."""

import pytest

from tests.support.storage_nodes import StorageNodes

ACCOUNT = "/v1/AUTH_a"


@pytest.mark.parametrize(("holders", "autocreate", "expected"), [(0, "no", 404), (1, "no", 503), (1, "yes", 204)])
def test_a_post_gets_404_only_if_no_replica_has_stored_it(tmp_path, holders, autocreate, expected):
    with StorageNodes(tmp_path, 3, consistency="strong") as nodes:
        proxy = nodes.proxy(allow_account_management="yes", account_autocreate=autocreate)
        nodes.refuses = lambda kind, node, environ: environ["REQUEST_METHOD"] == "PUT" and node >= holders
        assert proxy.put(ACCOUNT).status == 503
        nodes.refuses = lambda *_: False
        assert proxy.post(ACCOUNT, {"X-Account-Meta-Color": "red"}).status == expected
