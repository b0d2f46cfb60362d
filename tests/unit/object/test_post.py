"""object/handlers/post.py: the handling of X-Object-Manifest, which belongs to the body."""

import pytest

from objstore.storage.metadata_merge import MANIFEST_AT
from tests.support.object_server import ObjectNode

PATH = "/sdb1/5/AUTH_a/c/o"
REPLICATED = {"x-backend-replication": "True", "x-backend-replication-headers": "x-object-manifest x-object-meta-a"}
REMOVED = {**REPLICATED, MANIFEST_AT: "1795238402.00000"}


@pytest.fixture
def node(tmp_path):
    return ObjectNode(tmp_path)


def play(node, *steps):
    """steps: (PUT or POST, second, X-Object-Manifest or None for none[, more headers]), in the order of arrival."""
    for method, second, manifest, *more in steps:
        headers = {"x-object-manifest": manifest} if manifest is not None else {}
        headers = {**headers, "x-object-meta-a": str(second), **(more[0] if more else {})}
        timestamp = f"{1795238400 + second}.00000"
        if method == "PUT":
            named = {name.replace("-", "_"): value for name, value in headers.items()}
            assert node.put(PATH, b"own", timestamp, **named).status == 201
        else:
            assert node.call("POST", PATH, {"x-timestamp": timestamp, **headers}).status == 202


CASES = {
    "one that does not name it leaves it": ([("PUT", 1, "c/p"), ("POST", 2, None), ("POST", 3, None)], "c/p"),
    "one that names it changes it": ([("PUT", 1, "c/p"), ("POST", 2, "c/q"), ("POST", 3, None)], "c/q"),
    "an empty value removes it": ([("PUT", 1, "c/p"), ("POST", 2, ""), ("POST", 3, None)], None),
    "it comes back when it is named": ([("PUT", 1, "c/p"), ("POST", 2, ""), ("POST", 3, "c/p")], "c/p"),
    "an object gets one": ([("PUT", 1, None), ("POST", 2, "c/q"), ("POST", 3, None)], "c/q"),
    "a new body has its own": ([("PUT", 1, "c/p"), ("POST", 2, "c/q"), ("PUT", 3, "c/r"), ("POST", 4, None)], "c/r"),
    "a new body has none": ([("PUT", 1, "c/p"), ("POST", 2, "c/q"), ("PUT", 3, None), ("POST", 4, None)], None),
    "a body that arrives late": ([("PUT", 1, "c/p"), ("POST", 4, None), ("PUT", 3, None)], None),
    "a body between two": ([("PUT", 1, "c/p"), ("POST", 2, "c/q"), ("POST", 4, None), ("PUT", 3, None)], None),
    "a body before both": ([("PUT", 1, "c/p"), ("POST", 3, "c/q"), ("POST", 4, None), ("PUT", 2, None)], "c/q"),
    "a replicator's leaves it": ([("PUT", 1, "c/p"), ("POST", 2, None, REPLICATED)], "c/p"),
    "Swift's names it": ([("PUT", 1, "c/p"), ("POST", 2, "c/q", REPLICATED), ("POST", 3, None)], "c/q"),
    "a replicator brings a removal": ([("PUT", 1, "c/p"), ("POST", 2, None, REMOVED), ("POST", 3, None)], None),
}


@pytest.mark.parametrize(("steps", "manifest"), CASES.values(), ids=CASES)
def test_a_post_and_the_manifest(node, steps, manifest):
    play(node, *steps)
    found = node.call("HEAD", PATH).headers
    assert found.get("x-object-manifest") == manifest
    assert found["x-object-meta-a"] == str(max(second for _, second, *_ in steps))


ACL = "x-object-transient-sysmeta-s3-acl"


@pytest.mark.parametrize(
    ("posted", "expected"),
    [({}, "first"), ({ACL: "second"}, "second"), (REPLICATED, None)],
    ids=["one that does not name it leaves it", "one that names it changes it", "a replicator brings what there is"],
)
def test_a_post_and_facts_of_s3(node, posted, expected):
    """Or a client that gives an object a colour opens it again, or closes it."""
    play(node, ("PUT", 1, None, {ACL: "first"}), ("POST", 2, None, posted))
    assert node.call("HEAD", PATH).headers.get(ACL) == expected


TAGS = "x-object-transient-sysmeta-s3-tags"
LATE_BODIES = {
    "the old body's are dropped": ({ACL: "public"}, {}, {}, {}),
    "the new body's stay": ({}, {}, {ACL: "new", TAGS: "a=b"}, {ACL: "new", TAGS: "a=b"}),
    "the new body's replace the old": ({ACL: "public", TAGS: "old="}, {}, {ACL: "new"}, {ACL: "new"}),
    "those of the POST win": ({ACL: "public"}, {TAGS: "posted="}, {TAGS: "new="}, {TAGS: "posted="}),
}


@pytest.mark.parametrize(("old", "posted", "new", "expected"), LATE_BODIES.values(), ids=LATE_BODIES)
@pytest.mark.parametrize("post_count", [1, 2])
def test_a_replica_that_has_missed_a_put_ends_with_the_attributes_of_the_others(
    node, old, posted, new, expected, post_count
):
    posts = [("POST", 3 + number, None, posted) for number in range(post_count)]
    play(node, ("PUT", 1, None, old), *posts, ("PUT", 2, None, new))
    for further in ([], [("POST", 9, None)]):
        play(node, *further)
        found = node.call("HEAD", PATH).headers
        assert {name: value for name, value in found.items() if "transient" in name} == expected
