"""A site of release 0.4 and one with the native format of versions keep the same histories, in both directions."""

import json

import pytest

from tests.promises.test_upgrade import installed
from tests.support.cluster import until
from tests.support.object_lock import versioning
from tests.support.sites import PATIENCE_S, default_key, s3, small_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.long]
TAGGING = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"


@pytest.fixture(scope="module")
def earlier(tmp_path_factory):
    return installed("0.4", tmp_path_factory.mktemp("release"))


def site(cluster, action, *words):
    code, output, error = cluster.objstore("site", action, cluster.directory.root, *words)
    assert code == 0, (output, error)
    return output


def has_first_copy(standby):
    return json.loads(standby.objstore("site", "status", standby.directory.root, "--json")[1])["recovery_point_s"]


def write_history(client, prefix):
    """Gives the key `old`, which is from before versioning, and two new keys a history."""

    def put(key, body):
        reply = client.put(f"/photos/{key}", body)
        assert reply.status == 200, reply
        return reply.headers["x-amz-version-id"]

    put("old", prefix.encode())
    first, second = put(f"{prefix}-kept", b"first"), put(f"{prefix}-kept", b"x" * 1_500_000)
    removed = put(f"{prefix}-kept", b"removed")
    put(f"{prefix}-deleted", b"deleted")
    assert client.put(f"/photos/{prefix}-kept?tagging&versionId={first}", TAGGING).status == 200
    assert client.delete(f"/photos/{prefix}-kept?versionId={removed}").status == 204
    assert client.delete(f"/photos/{prefix}-deleted").status == 204
    assert client.head(f"/photos/{prefix}-kept").headers["x-amz-version-id"] == second


def history(client):
    """Returns each listed version with its body and tags, and then the current objects."""
    listing = client.get("/photos?versions")
    if listing.status != 200:
        return None
    found = []
    for entry in listing.xml:
        if entry.tag.endswith(("Version", "DeleteMarker")):
            fields = [
                entry.findtext(f"{{*}}{name}") for name in ("Key", "VersionId", "IsLatest", "ETag", "LastModified")
            ]
            target = "/photos/{}?versionId={}".format(*fields)
            found.append(
                (*fields, fields[3] and (client.get(target).body, client.get(f"{target}&tagging").texts("Value")))
            )
    return [*found, client.keys("/photos")]


@pytest.mark.parametrize("is_earlier_active", [True, False], ids=["0.4 is active", "0.4 is the standby"])
def test_versions_reach_the_other_site_before_and_after_a_failover(earlier, tmp_path, is_earlier_active):
    with small_cluster(tmp_path / "old", program=earlier) as old, small_cluster(tmp_path / "new") as new:
        active, standby = (old, new) if is_earlier_active else (new, old)
        key = default_key(active)
        here, there = s3(active, key), s3(standby, key)
        assert here.put("/photos").status == here.put("/photos/old", b"before versioning").status == 200
        assert here.put("/photos?versioning", versioning("Enabled")).status == 200
        write_history(here, "a")
        site(standby, "join", json.loads(site(active, "token", "--json"))["token"])
        write_history(here, "b")
        until(lambda: history(there) == history(here), "the standby has the same versions", PATIENCE_S, 0.5)

        until(lambda: has_first_copy(standby), "the first copy is complete", PATIENCE_S, 0.5)
        site(standby, "failover", "--timeout", PATIENCE_S)
        write_history(there, "c")
        assert there.delete("/photos/old?versionId=null").status == 204
        until(lambda: history(here) == history(there), "the first site has the new versions", PATIENCE_S, 0.5)
        assert len(history(here)) == 3 * 5 + 1
        new.assert_no_traceback()
