"""objstore user add --read --write on a running cluster, checked through the Swift API."""

import json

import pytest

from tests.support.cluster import objstore, until

pytestmark = pytest.mark.cluster


@pytest.fixture
def cluster(our_cluster):
    if our_cluster is None:
        pytest.skip("users can be added only to a cluster of ours")
    return our_cluster


def add(cluster, *words):
    code, output, errors = objstore("user", "add", cluster.directory.root, *words)
    assert code == 0, errors
    return output, errors


def test_rights_apply_to_the_named_buckets_only(cluster, owner, container, shelf):
    assert owner.put(shelf, "a", body=b"a").status == 201
    output, _ = add(cluster, "black:app", "--read", shelf, "--write", container, "--json", "--secrets")
    login = {"X-Auth-User": "black:app", "X-Auth-Key": json.loads(output)["key"]}
    until(lambda: cluster.ask("GET", "/auth/v1.0", login).status == 200, "the new user")
    token = {"X-Auth-Token": cluster.token("black:app")}
    expected = [
        ("GET", f"black/{shelf}/a", {}, 200),
        ("PUT", f"black/{shelf}/a", {}, 403),
        ("DELETE", f"black/{shelf}/a", {}, 403),
        ("PUT", f"black/{container}/a", {}, 201),
        ("DELETE", f"black/{container}/a", {}, 204),
        ("POST", f"black/{container}", {"X-Container-Read": ".r:*"}, 403),
        ("POST", f"black/{container}", {"X-Container-Meta-Quota-Bytes": ""}, 403),
        ("POST", f"black/{container}", {"X-Versions-Enabled": "true"}, 403),
        ("PUT", f"black/{container}", {}, 403),
        ("DELETE", f"black/{container}", {}, 403),
        ("GET", f"black/{container}x", {}, 403),
        ("GET", f"white/{container}", {}, 403),
        ("GET", "black", {}, 403),
    ]
    found = [
        (method, path, headers, cluster.ask(method, f"/v1/AUTH_{path}", token | headers).status)
        for method, path, headers, _ in expected
    ]
    assert found == expected


def test_a_new_user_is_warned_about_existing_grants_and_missing_buckets(cluster, owner, container):
    owner.post(container, headers={"X-Container-Write": "black:former"})
    _, errors = add(cluster, "black:former", "--read", "no-such-bucket")
    assert "has no bucket no-such-bucket yet" in errors
    assert f"an existing ACL or policy of {container} also lets black:former write, delete" in errors
