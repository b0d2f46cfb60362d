"""Conditional writes through all filters. A condition refers to what a read of the same name returns."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.functional.api import User, etag_of, md5

pytestmark = pytest.mark.cluster


VERSIONS = {
    "plain": {},
    "versions": {"X-Versions-Enabled": "true"},
    "history": {"X-History-Location": "old"},
    "stack": {"X-Versions-Location": "old"},
}


@pytest.fixture(params=VERSIONS)
def kind(request):
    return request.param


@pytest.fixture
def container(kind, owner):
    if "old" in VERSIONS[kind].values():
        old = owner.new_container()
        return owner.new_container(dict.fromkeys(VERSIONS[kind], old))
    return owner.new_container(VERSIONS[kind])


def manifest(owner, container):
    """Store a large object; its ETag."""
    owner.put(container, "segment", body=b"12345")
    assert owner.put_manifest(f"{container}/o", [{"path": f"/{container}/segment"}]).status == 201
    return etag_of(owner.head(container, "o"))


def link(owner, container):
    owner.put(container, "target", body=b"target")
    assert owner.put(container, "o", headers={"X-Symlink-Target": f"{container}/target"}).status == 201
    return etag_of(owner.head(f"{container}/o?symlink=get"))


KINDS = {
    "object": lambda owner, container: owner.upload(container, "o"),
    "large object": manifest,
}


@pytest.mark.sampled
@pytest.mark.parametrize("kind", ["plain", "history", "stack"], indirect=True)
def test_of_a_link_they_are_about_the_link(owner, container):
    etag = link(owner, container)
    assert owner.put(container, "o", headers={"If-Match": md5(b"target")}, body=b"new").status == 412
    assert owner.put(container, "o", headers={"If-Match": etag}, body=b"new").status == 201
    assert owner.get(container, "target").body == b"target"


@pytest.mark.sampled
@pytest.mark.parametrize("store", KINDS.values(), ids=KINDS)
def test_conditions_name_what_a_reader_sees(owner, container, store):
    etag = store(owner, container)
    write = {"headers": {"If-Match": "0" * 32}, "body": b"new"}
    assert owner.put(container, "o", **write).status == 412
    assert owner.post(container, "o", headers={"If-Match": "0" * 32, "X-Object-Meta-A": "b"}).status == 412
    assert owner.delete(container, "o", headers={"If-Match": "0" * 32}).status == 412
    assert owner.put(container, "o", headers={"If-None-Match": etag}, body=b"new").status == 412
    assert owner.put(container, "o", headers={"If-Match": etag}, body=b"new").status == 201
    assert owner.get(container, "o").body == b"new"
    assert owner.delete(container, "o", headers={"If-Match": md5(b"new")}).status == 204


ANYTHING = {**KINDS, "link": link, "nothing": lambda owner, container: None}
CONDITIONS = {"any": {"If-Match": "*"}, "none": {"If-None-Match": "*"}, "another": {"If-Match": "0" * 32}}


@pytest.mark.sampled
@pytest.mark.parametrize("store", ANYTHING.values(), ids=ANYTHING)
def test_who_may_not_write_learns_nothing_by_them(owner, swift, container, store):
    store(owner, container)
    for headers in CONDITIONS.values():
        for method in ("PUT", "POST", "DELETE"):
            assert swift.member.request(method, container, "o", headers=headers).status == 403, (method, headers)


@pytest.mark.sampled
@pytest.mark.parametrize("store", [KINDS["object"], KINDS["large object"], link], ids=[*KINDS, "link"])
def test_who_may_write_and_not_read_has_them_judged(owner, swift, kind, container, store):
    owner.post(container, headers={"X-Container-Write": swift.member.name})
    etag = store(owner, container)
    # With versions, a link is judged by what it leads to, which is not for this client to know.
    expected = (412, 403) if kind == "versions" and store is link else (412, 201)
    write = swift.member.put
    assert write(container, "o", headers={"If-None-Match": "*"}, body=b"new").status == expected[0]
    assert write(container, "o", headers={"If-Match": etag}, body=b"new").status == expected[1]


def test_a_refused_write_leaves_no_version(owner):
    container = owner.new_container({"X-Versions-Enabled": "true"})
    owner.put(container, "o", body=b"one")
    for refused in (owner.put(container, "o", headers={"If-Match": "x"}, body=b"two"),
                    owner.delete(container, "o", headers={"If-Match": "x"})):  # fmt: skip
        assert refused.status == 412
    assert len(owner.listing(container, "&versions")) == 1


@pytest.mark.sampled
def test_one_of_many_wins(owner, container):
    owner.put(container, "o", body=b"0")

    def write(number):
        client = User(owner.swift, owner.name, owner.token, owner.account)
        answer = client.put(container, "o", headers={"If-Match": md5("0")}, body=b"%d" % (number + 1))
        client.close()
        return answer.status

    with ThreadPoolExecutor(8) as clients:
        statuses = sorted(clients.map(write, range(8)))
    assert statuses.count(201) == 1
    assert set(statuses) <= {201, 412, 409, 503}
