"""What the expiry of a version and the deletions of the Swift API do at a destination."""

import time

import pytest

from tests.integration.jobs.copier.test_same_versions import Pair
from tests.integration.jobs.expire.test_expire import Expiry
from tests.support.copier import CopierWorld
from tests.support.storage_nodes import StorageNodes


@pytest.fixture
def pair(own_nodes, site):
    return Pair(own_nodes, site)


def test_the_expiry_time_of_a_version_stays_in_its_own_cluster(pair):
    pair.enable_versioning()
    pair.replicate()
    here, there = (str(int(time.time()) + seconds) for seconds in (1000, 2000))
    assert pair.world.s3.swift.put(pair.path, {"x-delete-at": here}, body=b"body").status == 201
    pair.world.copy()
    swift = pair.there.site.swift
    assert "x-delete-at" not in swift("main:owner", "HEAD", f"/{pair.there.name}/k").headers
    assert swift("main:owner", "POST", f"/{pair.there.name}/k", x_delete_at=there).status == 202

    assert pair.world.s3.swift.post(pair.path, {"x-object-meta-a": "b"}).status == 202
    pair.world.copy()

    headers = swift("main:owner", "HEAD", f"/{pair.there.name}/k").headers
    assert (headers["x-object-meta-a"], headers["x-delete-at"]) == ("b", there)


@pytest.mark.parametrize(("is_site", "status"), [(True, 404), (False, 200)], ids=["site", "other destination"])
def test_a_version_also_expires_at_a_second_site(site, tmp_path, is_site, status):
    with StorageNodes(tmp_path) as nodes:
        expiry, pair, events = Expiry(nodes), Pair(nodes, site), []
        pair.enable_versioning()
        pair.replicate(is_site=is_site)
        assert pair.world.s3.swift.put(pair.path, {"x-delete-at": str(expiry.at)}, body=b"body").status == 201
        pair.world.copy()
        expiry.wait_for_queue()
        expirer = expiry.expirer()
        expirer._publish = lambda task: events.append(task) or True

        assert (expiry.run(expirer), len(events)) == ({"success": 1}, 1)
        pair.world.copy(after_s=3)

        here, there = pair.world.s3("GET", pair.world.name, "k"), pair.there.s3("GET", "", key="k")
        assert (here.status, there.status) == (404, status)


def test_an_existing_version_is_not_sent_because_the_store_has_renewed_its_row(own_nodes):
    world = CopierWorld(own_nodes, "Enabled")
    world.write("k")
    assert world.s3.swift.delete(f"/v1/AUTH_a/{world.name}/k", query="version-id=null").status == 204
    world.replicate(world.rule())
    world.write("k")

    world.delete("k", versionId=world.versions(world.name)[0])  # The hidden version becomes current again.

    assert world.copy() == [("k", "removal")]


def hide(pair, how):
    """Leaves the key with the version b"hidden", and without a current object or a delete marker."""
    swift = pair.world.s3.swift
    if how == "above a null version":
        pair.put(b"null")
    pair.enable_versioning()
    pair.put(b"hidden")
    if how == "by id":
        later = swift.put(pair.path, body=b"later").headers["x-object-version-id"]
        assert swift.delete(pair.path, query=f"version-id={later}").status == 204
    else:
        assert swift.delete(pair.path, query="version-id=null").status == 204
    if how == "above a null version":
        pair.world.set_versioning(pair.world.name, "Suspended")


@pytest.mark.parametrize("how", ["as null", "by id", "above a null version"])
def test_the_first_copy_does_not_serve_a_key_that_the_swift_api_has_deleted(pair, how):
    hide(pair, how)
    pair.replicate(is_site=False)
    assert pair.settled() == [None, b"hidden", *[b"null"] * ("above" in how)]
    assert pair.there.s3("GET").status == 404


def test_an_earlier_deletion_does_not_cover_a_later_version_of_the_destination(pair):
    hide(pair, "as null")
    pair.there.put(b"later")
    pair.replicate(is_site=False)
    pair.world.copy(after_s=3)
    assert pair.there.content() == b"later"
