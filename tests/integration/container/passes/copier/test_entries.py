"""What only a source in the native format of versions does, and what a conversion must not change."""

import time

import pytest

from objstore.core.format_conversion import CONVERT
from tests.integration.container.passes.copier.test_same_versions import Pair
from tests.integration.object.passes.test_expire import Expiry
from tests.support.copier import CopierWorld
from tests.support.storage_nodes import StorageNodes


@pytest.fixture
def pair(sources, sites):
    return Pair(sources[5], sites[5])


def convert(world, wanted):
    path = f"/v1/AUTH_a/{world.name}"
    for _ in range(5):
        answer = world.s3.swift.request("POST", path, query=f"{CONVERT}={wanted}")
        assert answer.status == 200, answer
        if b'"converting_to": null' in answer.body:
            return
    pytest.fail("the conversion has not ended")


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
def test_a_version_also_expires_at_a_second_site(sites, tmp_path, is_site, status):
    with StorageNodes(tmp_path) as nodes:
        expiry, pair, events = Expiry(nodes), Pair(nodes, sites[5]), []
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


def test_an_existing_version_is_not_sent_because_the_store_has_renewed_its_row(sources):
    world = CopierWorld(sources[5], "Enabled")
    world.write("k")
    assert world.s3.swift.delete(f"/v1/AUTH_a/{world.name}/k", query="version-id=null").status == 204
    world.replicate(world.rule())
    world.write("k")

    world.delete("k", versionId=world.versions(world.name)[0])  # The hidden version becomes current again.

    assert world.copy() == [("k", "removal")]


@pytest.mark.parametrize("formats", ["swift", pytest.param("native", marks=pytest.mark.long)])
def test_a_conversion_sends_no_deletion_of_its_own_and_loses_none(pair, formats, monkeypatch):
    monkeypatch.setattr("objstore.object_layer.conversion.steps.DRAIN_S", 0.0)
    pair.put(b"null")
    pair.enable_versioning()
    pair.put(b"removed"), pair.put(b"kept")
    if formats == "native":
        convert(pair.world, "swift")
    pair.replicate()
    pair.world.delete("k", versionId=pair.world.versions(pair.world.name)[1])
    pair.world.delete("k", versionId="null")
    pair.put(b"unsent")

    convert(pair.world, formats)

    assert pair.settled() == [b"unsent", b"kept"]


@pytest.mark.long
def test_a_conversion_does_not_send_the_versions_from_before_the_rule(sources, monkeypatch):
    monkeypatch.setattr("objstore.object_layer.conversion.steps.DRAIN_S", 0.0)
    world = CopierWorld(sources[5])
    world.write("k", "deleted")
    world.set_versioning(world.name, "Enabled")
    world.write("k", "deleted")
    world.delete("deleted", versionId="null")
    world.replicate(world.rule())
    for wanted in ("swift", "native"):
        convert(world, wanted)
        assert world.copy() == [] and world.status().pending_count == 0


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
