"""The results of the Swift API in a container with versions."""

import hashlib
import json

import pytest

from tests.support.both_apis import Site
from tests.support.replicas import OWNER, ReplicaBucket
from tests.support.storage_nodes import StorageNodes

VERSION = "x-object-version-id"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1, replicas=1) as nodes:
        yield Site(nodes.proxy())


class Container(ReplicaBucket):
    def __call__(self, method, key="k", body=b"", query="", who=OWNER, **headers):
        return self.site.swift(who, method, f"/{self.name}/{key}", body, query, **headers)

    def add(self, body, key="k", **headers):
        return self("PUT", key, body, **headers).headers.get(VERSION)

    def listed(self, query=""):
        return json.loads(self("GET", "", query=f"format=json&{query}").body)

    def ids(self, query=""):
        return [row["version_id"] for row in self.listed(f"versions&{query}")]


@pytest.mark.parametrize("history", ["current", "a later version was deleted", "its marker was deleted"])
def test_making_the_newest_version_current_keeps_its_id(site, history):
    container = Container(site)
    older, newest = container.add(b"older"), container.add(b"newest", x_object_meta_a="b", content_type="a/b")
    if history != "current":
        later = container.add(b"later") if "version" in history else container("DELETE").headers[VERSION]
        assert container("DELETE", query=f"version-id={later}").status == 204
        assert container("PUT", query=f"version-id={newest}", who="alt:owner").status == 403
        assert container("GET").status == 404
    response, found = container("PUT", query=f"version-id={newest}"), container("GET")
    assert (response.status, response.headers[VERSION], response.headers["etag"]) == (
        201,
        newest,
        found.headers["etag"],
    )
    assert [found.body, *map(found.headers.get, ("x-object-meta-a", "content-type"))] == [b"newest", "b", "a/b"]
    assert [(row["name"], row["content_type"]) for row in container.listed()] == [("k", "a/b")]
    assert [(row["version_id"], row["is_latest"]) for row in container.listed("versions")] == [
        (newest, True),
        (older, False),
    ]
    assert container.done("GET").body == b"newest"


def test_a_hidden_version_below_a_newer_entry_becomes_current_too(site):
    container = Container(site)
    first, second = container.add(b"first"), container.add(b"second")
    container("DELETE", query=f"version-id={second}")
    container.add(b"third")
    assert container("PUT", query=f"version-id={first}").status == 201
    assert container("GET").body == b"first"


def test_a_restore_of_the_current_version_can_set_an_expiry(site):
    container = Container(site)
    current = container.add(b"body")
    assert container("PUT", query=f"version-id={current}", x_delete_after="1000").status == 201
    assert "x-delete-at" in container("GET").headers


@pytest.mark.parametrize("has_older_null", [False, True])
def test_the_marker_null_skips_no_version_of_a_key_that_lists_none_as_null(site, has_older_null):
    container = Container(site, "")
    if has_older_null:
        container.add(b"before versioning")
    container.set_versioning("Enabled")
    for key in ("a", "k", "k", "z"):
        container.add(b"x", key)
    ids = container.ids()
    assert container.ids("marker=k&version_marker=null") == ids[1:]
    assert container.ids("marker=k&version_marker=null&limit=1") == ids[1:2]
    assert container.ids("marker=k&version_marker=null&reverse=on") == ids[:-1][::-1]


def test_only_the_current_version_is_the_latest_wherever_a_listing_begins(site):
    container = Container(site)
    ids = [container.add(b"x") for _ in range(3)]
    starts = ["version_marker=null", "version_marker=null&reverse=on", f"version_marker={ids[0]}&reverse=on"]
    for start in (*starts, *(f"{each}&limit=1" for each in starts), f"version_marker={ids[2]}"):
        rows = container.listed(f"versions&marker=k&{start}")
        assert rows and [row["is_latest"] for row in rows] == [row["version_id"] == ids[2] for row in rows]


def test_the_marker_null_skips_a_current_null_version(site):
    container = Container(site)
    older = container.add(b"older")
    container.set_versioning("Suspended")
    container.add(b"null")
    assert (container.ids(), container.ids("marker=k&version_marker=null")) == (["null", older], [older])


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_a_condition_on_a_symlink_compares_the_etag_that_a_read_shows(site, method):
    container = Container(site)
    container.add(b"target", "target")
    container.add(b"", x_symlink_target=f"{container.name}/target")
    shown, own = container("GET").headers["etag"], hashlib.md5(b"").hexdigest()
    assert container(method, if_match=own).status == 412
    assert container(method, if_match=shown, who="alt:owner").status == 403
    assert container(method, if_match=shown).status in (201, 204)
    assert container("GET", "target").body == b"target"
