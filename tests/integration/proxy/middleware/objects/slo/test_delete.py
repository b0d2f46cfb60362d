"""DELETE ?multipart-manifest=delete in versioned containers, over real storage servers. Segments are deleted with the
last version that references them."""

import json

import pytest

from objstore.proxy.server.filter_services.deferred_deletions import DeferredDeletions
from tests.support.object_filters import FilteredClient, fails
from tests.support.storage_nodes import StorageNodes

KINDS = ["enabled", "versions", "history"]


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes")) as running:
        yield running


@pytest.fixture
def site(nodes):
    return FilteredClient(nodes.proxy())


class Place:
    """A container whose versions are kept in one of three ways, and one with the segments a, b and c."""

    def __init__(self, site, kind):
        self.site = site
        self.root, self.versions, self.segments = (site.new_container() for _ in range(3))
        for name in "abc":
            site.put(f"{self.segments}/{name}", body=name.encode())
        self.switch_on = {f"x-{kind}-location": self.versions.rpartition("/")[2]}
        if kind == "enabled":
            self.switch_on = {"x-versions-enabled": "true"}

    def put(self, names, name="m"):
        return self.put_manifest([f"{self.segments}/{each}" for each in names], name)

    def put_manifest(self, paths, name="m"):
        body = json.dumps([{"path": path.removeprefix("/v1/AUTH_a")} for path in paths]).encode()
        answer = self.site.request("PUT", f"{self.root}/{name}", body=body, query="multipart-manifest=put")
        assert answer.status == 201
        return answer.headers.get("x-object-version-id")

    def delete(self, more=""):
        """Status and count of a deletion with segments."""
        query = f"multipart-manifest=delete{more}"
        answer = self.site.request("DELETE", f"{self.root}/m", {"accept": "application/json"}, query=query)
        report = json.loads(answer.body)
        return report["Response Status"], report["Number Deleted"]

    @property
    def left(self):
        """The segments that are there."""
        return "".join(row["name"] for row in json.loads(self.site.get(self.segments).body))

    def read(self, query=""):
        answer = self.site.get(f"{self.root}/m", query=query)
        return answer.body if answer.status == 200 else answer.status


@pytest.fixture(params=KINDS)
def place(site, request):
    found = Place(site, request.param)
    site.post(found.root, found.switch_on)
    return found


@pytest.mark.long
@pytest.mark.parametrize("is_first", [True, False], ids=["before-versions", "as-a-version"])
@pytest.mark.parametrize("kind", ["enabled", "history"])
def test_a_manifest_that_stays_as_a_version_keeps_its_segments(site, kind, is_first):
    place = Place(site, kind)
    if is_first:
        place.put("ab")
    site.post(place.root, place.switch_on)
    if not is_first:
        place.put("ab")
    assert place.delete() == ("200 OK", 1)
    assert (place.read(), place.left) == (404, "abc")
    if kind == "enabled":
        (version,) = [
            row["version_id"] for row in json.loads(site.get(place.root, query="versions").body) if row["bytes"]
        ]
        assert place.read(f"version-id={version}") == b"ab"
    else:
        old = json.loads(site.get(place.versions).body)[0]["name"]
        assert site.get(f"{place.versions}/{old}").body == b"ab"


@pytest.mark.long
def test_segments_go_with_the_last_version_that_names_them(site):
    place = Place(site, "enabled")
    site.post(place.root, place.switch_on)
    first, second = place.put("ab"), place.put("bc")
    assert place.delete(f"&version-id={first}") == ("200 OK", 2)
    assert (place.left, place.read()) == ("bc", b"bc")
    assert place.delete(f"&version-id={second}") == ("200 OK", 3)
    assert (place.left, place.read()) == ("", 404)


@pytest.mark.long
def test_what_an_object_without_a_version_names_stays_with_it(site):
    place = Place(site, "enabled")
    site.post(place.root, place.switch_on)
    first = place.put("ab")
    site.post(place.root, {"x-versions-enabled": "false"})
    place.put("bc")
    assert place.delete(f"&version-id={first}") == ("200 OK", 2)
    assert (place.left, place.read()) == ("bc", b"bc")
    assert place.delete() == ("200 OK", 3)
    assert (place.left, place.read()) == ("", 404)


@pytest.mark.long
@pytest.mark.parametrize("more", ["", "&version-id=null"], ids=["plain", "null"])
def test_a_name_is_freed_and_its_version_stays_whole_while_versions_are_suspended(site, more):
    place = Place(site, "enabled")
    site.post(place.root, place.switch_on)
    version = place.put("ab")
    site.post(place.root, {"x-versions-enabled": "false"})
    assert place.delete(more) == ("200 OK", 1)
    assert (place.read(), place.read(f"version-id={version}")) == (404, b"ab")


@pytest.mark.long
def test_a_manifest_that_comes_back_has_its_segments(site):
    place = Place(site, "versions")
    site.post(place.root, place.switch_on)
    place.put("ab")
    place.put("bc")
    assert place.delete() == ("200 OK", 2)
    assert (place.left, place.read()) == ("ab", b"ab")
    assert place.delete() == ("200 OK", 3)
    assert (place.left, place.read()) == ("", 404)


def test_what_a_manifest_within_another_version_names_stays(site):
    place = Place(site, "enabled")
    site.post(place.root, place.switch_on)
    place.put("ab", "inner")
    place.put_manifest([f"{place.root}/inner"])
    last = place.put("bc")
    assert place.delete(f"&version-id={last}") == ("200 OK", 2)
    assert place.left == "ab"


@pytest.mark.long
def test_segments_that_are_deleted_later_are_those_that_no_version_names(site, monkeypatch):
    place = Place(site, "versions")
    site.post(place.root, place.switch_on)
    place.put("ab")
    place.put("bc")
    queued, delete_later = set(), DeferredDeletions.delete_later

    def noted(deletions, environ, account, container, objects):
        queued.update(name[-1] for name in objects)
        return delete_later(deletions, environ, account, container, objects)

    monkeypatch.setattr(DeferredDeletions, "delete_later", noted)
    assert site.request("DELETE", f"{place.root}/m", query="multipart-manifest=delete&async=on").status == 204
    assert (queued, place.read()) == ({"c"}, b"ab")


@pytest.mark.sampled
def test_what_is_no_manifest_is_not_deleted(place):
    place.site.put(f"{place.root}/m", body=b"plain")
    place.site.put(f"{place.root}/m", {"x-symlink-target": f"{place.segments.rpartition('/')[2]}/a"})
    assert place.delete() == ("400 Bad Request", 0)
    assert (place.read(), place.left) == (b"a", "abc")


@pytest.mark.parametrize("mark", ["{}", "{}/"], ids=["listing", "version"])
def test_nothing_is_deleted_while_another_version_cannot_be_read(site, mark):
    place = Place(site, "versions")
    site.post(place.root, place.switch_on)
    place.put("ab")
    place.put("bc")
    site.faults += [fails(method, mark.format(place.versions)) for method in ("GET", "HEAD")]
    assert place.delete() == ("503 Service Unavailable", 0)
    site.faults.clear()
    assert (place.read(), place.left) == (b"bc", "abc")
