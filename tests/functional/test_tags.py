"""Object and container tags in the Swift API (doc/formats/console.md), and the permissions to read and change them."""

import pytest

pytestmark = pytest.mark.cluster


@pytest.fixture
def book(owner):
    book = owner.new_container()
    owner.upload(book, "o", b"page")
    return book


@pytest.mark.sampled
@pytest.mark.parametrize("name", ["o", ""], ids=["object", "container"])
def test_tags_are_the_owners(swift, owner, book, name):
    target = f"{book}?tags-of={name}"
    assert owner.post(target, body=b'{"a": "b"}').json == {"a": "b"}
    assert owner.post(book, headers={"X-Container-Read": ".r:*,.rlistings"}).status == 204
    for who, status in ((swift.anonymous, 401), (swift.stranger, 403), (swift.member, 403)):
        assert (who.get(target).status, who.post(target, body=b"{}").status) == (status, status)
    assert owner.get(target).json == {"a": "b"}


def test_a_change_of_metadata_leaves_them(owner, book):
    owner.post(f"{book}?tags-of=o", body=b'{"a": "b"}')
    assert owner.post(book, "o", headers={"X-Object-Meta-Colour": "red"}).status == 202
    assert owner.get(f"{book}?tags-of=o").json == {"a": "b"}
    assert owner.head(book, "o").headers["x-object-meta-colour"] == "red"
