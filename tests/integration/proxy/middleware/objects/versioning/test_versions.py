"""Versioning over real storage servers, with faults at every step. No object is replaced without being archived."""

import json

import pytest

from objstore.core.errors import ClientDisconnected
from objstore.http.wsgi.subrequest import IteratorInput
from objstore.proxy.object_layer import legacy
from tests.support.object_filters import FilteredClient, fails

pytestmark = pytest.mark.usefixtures("low_threshold")


@pytest.fixture
def site(nodes):
    return FilteredClient(nodes.proxy())


def versions(site, container):
    return json.loads(site.get(container, query="versions&format=json").body)


@pytest.fixture
def kept(site):
    return site.new_container({"x-versions-enabled": "true"})


@pytest.mark.long
@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        ({}, "image/png"),
        ({"content-type": "a/b"}, "a/b"),
        ({"content-type": "a/b", "x-detect-content-type": "true"}, "image/png"),
    ],
    ids=["not given", "given", "to be detected"],
)
def test_a_type_is_guessed_by_the_name_that_the_client_knows(site, kept, headers, expected):
    assert site.put(f"{kept}/a.png", headers, body=b"one").status == 201
    assert site.get(f"{kept}/a.png").headers["content-type"] == expected
    assert json.loads(site.get(kept, query="format=json").body)[0]["content_type"] == expected


@pytest.mark.long
def test_a_forbidden_put_stores_no_version(site, kept):
    site.put(f"{kept}/o", body=b"one")
    assert site.put(f"{kept}/o", {"if-none-match": "*"}, body=b"two").status == 412
    assert len(versions(site, kept)) == 1


def test_a_restore_can_spare_a_new_object_while_versioning_is_suspended(site, kept):
    query = f"version-id={site.put(f'{kept}/o', body=b'old').headers['x-object-version-id']}"
    site.delete(f"{kept}/o")
    site.post(kept, {"x-versions-enabled": "false"})
    site.put(f"{kept}/o", body=b"new")
    assert site.put(f"{kept}/o", {"if-none-match": "*"}, query=query).status == 412
    assert site.get(f"{kept}/o").body == b"new"
    site.delete(f"{kept}/o")
    assert site.put(f"{kept}/o", {"if-none-match": "*"}, query=query).status == 201
    assert site.get(f"{kept}/o").body == b"old"


def test_a_restore_has_the_conditions_of_a_put(site, kept):
    first, second = (site.put(f"{kept}/o", body=body).headers for body in (b"one", b"two"))

    def restore(version, headers):
        return site.put(f"{kept}/o", headers, query=f"version-id={version['x-object-version-id']}").status

    for version in (first, second):
        assert [restore(version, each) for each in ({"if-none-match": "*"}, {"if-match": first["etag"]})] == [412, 412]
    assert (site.get(f"{kept}/o").body, len(versions(site, kept))) == (b"two", 2)
    assert restore(first, {"if-match": second["etag"]}) == 201
    assert site.get(f"{kept}/o").body == b"one"
    site.delete(f"{kept}/o")
    assert restore(second, {"if-none-match": "*"}) == 201
    assert site.get(f"{kept}/o").body == b"two"


@pytest.mark.parametrize("header", ["x-versions-location", "x-history-location"])
@pytest.mark.parametrize("broken", ["GET", "PUT"])
def test_what_cannot_be_copied_is_not_replaced(site, header, broken):
    v = site.new_container()
    c = site.new_container({header: v.rpartition("/")[2]})
    site.put(f"{c}/o", body=b"one")
    site.faults.append(fails("GET", f"{c}/o") if broken == "GET" else fails("PUT", f"{v}/"))
    assert site.put(f"{c}/o", body=b"two").status == 503
    site.faults.clear()
    assert site.get(f"{c}/o").body == b"one"


@pytest.mark.long
@pytest.mark.parametrize("broken", [("GET", "/001o"), ("PUT", "/o")])
def test_a_version_goes_only_when_it_is_current_again(site, broken):
    v = site.new_container()
    c = site.new_container({"x-versions-location": v.rpartition("/")[2]})
    site.put(f"{c}/o", body=b"one")
    site.put(f"{c}/o", body=b"two")
    site.faults.append(fails(*broken))
    assert site.delete(f"{c}/o").status == 503
    site.faults.clear()
    assert site.get(f"{c}/o").body == b"two"
    assert len(json.loads(site.get(v).body)) == 1


def test_versions_that_cannot_be_listed_do_not_mean_that_there_are_none(site):
    v = site.new_container()
    c = site.new_container({"x-versions-location": v.rpartition("/")[2]})
    site.put(f"{c}/o", body=b"one")
    site.put(f"{c}/o", body=b"two")
    site.faults.append(lambda environ: 503 if "reverse=true" in environ.get("QUERY_STRING", "") else None)
    assert site.delete(f"{c}/o").status == 503
    site.faults.clear()
    assert site.get(f"{c}/o").body == b"two"


@pytest.mark.long
@pytest.mark.parametrize("value", ["x", ""])
@pytest.mark.parametrize("name", ["Versions-Location", "History-Location"])
def test_a_place_for_versions_is_removed_whatever_the_value(site, name, value):
    archive = site.new_container()
    container = site.new_container({f"X-{name}": archive.rpartition("/")[2]})
    assert site.post(container, {f"X-Remove-{name}": value}).status == 204
    assert f"x-{name}".lower() not in site.head(container).headers


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("before", "after"),
    [
        (["one", ""], ["one", None]),
        (["one", "", ""], ["one", None]),
        (["one", "", "two"], ["one", None]),
        (["one", "two", "", "three"], ["two", "one", None]),
        (["", "one"], [None]),
    ],
    ids=["deleted", "deleted-twice", "written-again", "older-ones-too", "no-version"],
)
def test_a_stack_passes_over_the_delete_markers_of_a_history(site, before, after):
    """before: what was PUT while the container had X-History-Location, '' for a DELETE; after: what a GET finds after
    each DELETE since it has X-Versions-Location."""
    v = site.new_container()
    c = site.new_container({"x-history-location": v.rpartition("/")[2]})
    for text in before:
        site.put(f"{c}/o", body=text.encode()) if text else site.delete(f"{c}/o")
    site.post(c, {"x-versions-location": v.rpartition("/")[2]})
    for text in after:
        assert site.delete(f"{c}/o").status == 204
        found = site.get(f"{c}/o")
        assert (found.status, found.body) == (200, text.encode()) if text else found.status == 404
    assert json.loads(site.get(v).body) == []


@pytest.mark.long
@pytest.mark.parametrize("name", ["x-versions-location", "x-history-location"])
def test_an_id_of_a_version_never_means_the_current_object(site, name):
    c = site.new_container({name: site.new_container().rpartition("/")[2]})
    site.put(f"{c}/o", body=b"current")
    assert site.delete(f"{c}/o", query="version-id=1700000000.00000").status == 400
    assert site.get(f"{c}/o").body == b"current"
    assert site.delete(f"{c}/o", query="version-id=null").status == 204


# Refused and broken uploads


def cut_off(pieces):
    yield from pieces
    raise ClientDisconnected


LARGE = b"x" * 70000
REFUSED = {
    "there-already": (412, lambda: {"headers": {"if-none-match": "*"}, "body": b"new"}),
    "another-body": (422, lambda: {"headers": {"etag": "0" * 32}, "body": b"new"}),
    "another-large-body": (422, lambda: {"headers": {"etag": "0" * 32}, "body": LARGE}),
    "past-expiry": (400, lambda: {"headers": {"x-delete-at": "1"}, "body": b"new"}),
    "unreadable-expiry": (400, lambda: {"headers": {"x-delete-after": "soon"}, "body": LARGE}),
    "type-of-the-system": (400, lambda: {"headers": {"content-type": "a/b;swift_bytes=1"}, "body": b"new"}),
    "link-to-nowhere": (412, lambda: {"headers": {"x-symlink-target": "nowhere"}}),
    "gone-client": (499, lambda: {"environ": {"CONTENT_LENGTH": "9", "wsgi.input": IteratorInput([b"new"], 9)}}),
    "gone-client-of-a-large-body": (499, lambda: {"chunks": cut_off([LARGE])}),
}


def kept_in(site, kind, container):
    """Switches versions on; what is there of them then and later is listed by the function that comes back."""
    if kind == "enabled":
        site.post(container, {"x-versions-enabled": "true"})
        return lambda: [row for row in versions(site, container) if row["version_id"] != "null"]
    place = site.new_container()
    site.post(container, {f"x-{kind}-location": place.rpartition("/")[2]})
    return lambda: json.loads(site.get(place).body)


@pytest.mark.long
@pytest.mark.parametrize("kind", ["enabled", "versions", "history"])
@pytest.mark.parametrize("why", REFUSED)
def test_a_put_that_stores_nothing_leaves_no_version(site, kind, why):
    status, request = REFUSED[why]
    c = site.new_container()
    site.put(f"{c}/o", body=b"old")
    kept = kept_in(site, kind, c)
    assert site.put(f"{c}/o", **request()).status == status
    assert kept() == []
    assert site.get(f"{c}/o").body == b"old"
    assert site.delete(f"{c}/o").status == 204
    assert site.get(f"{c}/o").status == 404


@pytest.mark.parametrize("kind", ["versions", "history"])
@pytest.mark.parametrize(("quota", "status"), [(None, 412), ("2", 413)], ids=["no-container", "no-room"])
def test_a_long_body_is_not_awaited_where_what_it_replaces_cannot_be_kept(site, kind, quota, status):
    location = "no-such-container" if quota is None else site.new_container({"x-container-meta-quota-bytes": quota})
    c = site.new_container({f"x-{kind}-location": location.rpartition("/")[2]})
    site.put(f"{c}/o", body=b"old")
    body = IteratorInput([LARGE])
    assert site.put(f"{c}/o", environ={"CONTENT_LENGTH": str(len(LARGE)), "wsgi.input": body}).status == status
    assert body.read() == LARGE


def test_what_takes_long_to_copy_is_copied_before_the_body_comes_and_only_once(site, monkeypatch):
    monkeypatch.setattr(legacy, "_LONG_COPY_BYTES", 100)
    v = site.new_container()
    c = site.new_container({"x-versions-location": v.rpartition("/")[2]})
    site.put(f"{c}/o", body=LARGE)
    copies = []

    def new_body():
        copies.extend(json.loads(site.get(v).body))
        yield b"new"

    assert site.put(f"{c}/o", chunks=new_body()).status == 201
    assert [row["bytes"] for row in copies] == [len(LARGE)]
    assert len([path for path in site.methods("PUT") if path.startswith(f"{v}/")]) == 1
    assert [site.delete(f"{c}/o").status, site.get(f"{c}/o").body] == [204, LARGE]


@pytest.mark.long
def test_a_copy_whose_original_was_never_replaced_does_not_come_back(site):
    """As a process leaves it that dies after the copy, or a PUT that too few servers took."""
    v = site.new_container()
    c = site.new_container({"x-versions-location": v.rpartition("/")[2]})
    for body in (b"one", b"two"):
        site.put(f"{c}/o", body=body)
    site.put(f"{v}/001o/{site.head(f'{c}/o').headers['x-timestamp']}", body=b"two")
    assert [site.delete(f"{c}/o").status, site.get(f"{c}/o").body] == [204, b"one"]
    assert [site.delete(f"{c}/o").status, site.get(f"{c}/o").status] == [204, 404]
    assert json.loads(site.get(v).body) == []


@pytest.mark.long
def test_what_came_back_does_so_once_even_if_its_version_stayed(site):
    v = site.new_container()
    c = site.new_container({"x-versions-location": v.rpartition("/")[2]})
    for body in (b"one", b"two"):
        site.put(f"{c}/o", body=body)
    site.faults.append(fails("DELETE", f"{v}/"))
    assert [site.delete(f"{c}/o").status, site.get(f"{c}/o").body] == [204, b"one"]
    site.faults.clear()
    site.post(f"{c}/o", {"x-object-meta-a": "b"})
    assert [site.delete(f"{c}/o").status, site.get(f"{c}/o").status] == [204, 404]
    assert json.loads(site.get(v).body) == []


@pytest.mark.long
@pytest.mark.parametrize("kind", ["versions", "history"])
def test_the_quota_of_the_container_for_versions_holds_for_a_put_and_never_for_a_delete(site, kind):
    v = site.new_container({"x-container-meta-quota-bytes": "5"})
    c = site.new_container({f"x-{kind}-location": v.rpartition("/")[2]})
    assert [site.put(f"{c}/o", body=body).status for body in (b"one", b"two", b"three")] == [201, 201, 413]
    assert site.get(f"{c}/o").body == b"two"
    assert site.delete(f"{c}/o").status == 204
