"""Tags of objects, of their versions, and of buckets."""

from urllib.parse import urlencode

import pytest

from tests.s3.differences import minio_differs

pytestmark = pytest.mark.cluster

ASCII_TAGS = "MinIO refuses tags with letters beyond ASCII. In the service model, tags are Unicode strings."
TOO_MANY = "MinIO uses BadRequest for too many tags. The API reference has InvalidTag for tags that fail validation."
RESERVED = "MinIO accepts keys that begin with aws:. AWS reserves that prefix for its own tags."
NO_TAGS_AT_CREATION = "MinIO ignores Tags in CreateBucket. The API reference describes them."


def document(tags):
    pairs = "".join(f"<Tag><Key>{key}</Key><Value>{value}</Value></Tag>" for key, value in tags)
    return f"<Tagging><TagSet>{pairs}</TagSet></Tagging>".encode()


def tags_of(client, target, **parameters):
    answer = client.get(f"{target}?tagging", **parameters)
    assert answer.status == 200, answer
    return dict(zip(answer.texts("TagSet/Tag/Key"), answer.texts("TagSet/Tag/Value"), strict=True))


GOOD = {
    "none": {},
    "one": {"project": "moon"},
    "no value": {"a": ""},
    "ten": {str(number): "x" for number in range(10)},
    "all signs": {"a b+c-d=e": "._:/@ 1"},
    "other alphabets": {"größe": "二"},
    "as long as can be": {"k" * 128: "v" * 256},
    "upper and lower case": {"A": "1", "a": "2"},
}
BAD = {
    "eleven": ([(str(number), "x") for number in range(11)], "InvalidTag"),
    "one key twice": ([("a", "1"), ("a", "2")], "InvalidTag"),
    "a key too long": ([("k" * 129, "x")], "InvalidTag"),
    "a value too long": ([("k", "v" * 257)], "InvalidTag"),
    "no key": ([("", "x")], "InvalidTag"),
    "a sign that none may have": ([("a", "b*c")], "InvalidTag"),
    "a key of the system": ([("aws:a", "x")], "InvalidTag"),
}


@pytest.mark.sampled
@pytest.mark.parametrize("tags", GOOD.values(), ids=GOOD)
@minio_differs("400 == 200", ASCII_TAGS, cases="other alphabets")
def test_tags_are_read_as_they_were_put(main, key, tags):
    main.put(key, b"x")
    assert main.put(f"{key}?tagging", document(tags.items())).status == 200
    assert tags_of(main, key) == tags
    assert main.head(key).headers.get("x-amz-tagging-count", "0") == str(len(tags))


@pytest.mark.parametrize("tags", GOOD.values(), ids=GOOD)
@minio_differs("400 == 200", ASCII_TAGS, cases="other alphabets")
def test_an_upload_brings_tags(main, key, tags):
    assert main.put(key, b"x", {"x-amz-tagging": urlencode(tags)}).status == 200
    assert tags_of(main, key) == tags


@pytest.mark.parametrize(("tags", "code"), BAD.values(), ids=BAD)
@minio_differs(r"\(200, ''\)", RESERVED, cases="of the system")
@minio_differs("BadRequest", TOO_MANY, cases="eleven")
def test_tags_that_cannot_be_change_nothing(main, key, tags, code):
    main.put(key, b"x", {"x-amz-tagging": "a=b"})
    answer = main.put(f"{key}?tagging", document(tags))
    assert (answer.status, answer.code) == (400, code)
    assert tags_of(main, key) == {"a": "b"}


@pytest.mark.parametrize(("tags", "code"), BAD.values(), ids=BAD)
@minio_differs("200 == 400", RESERVED, cases="of the system")
@minio_differs("BadRequest", TOO_MANY, cases="eleven")
def test_an_upload_with_tags_that_cannot_be_stores_nothing(main, key, tags, code):
    answer = main.put(key, b"x", {"x-amz-tagging": urlencode(tags)})
    assert answer.status == 400 and answer.code in (code, "InvalidArgument")
    assert main.head(key).status == 404


@pytest.mark.parametrize("body", [b"", b"<Tagging>", b"<Tagging/>", b"<Other/>"], ids=["none", "cut", "empty", "other"])
@minio_differs(
    "'(InternalError|)' == ",
    "MinIO fails with 500, or accepts a document without TagSet. The API reference has MalformedXML for both.",
    cases="^(none|other|empty)$",
)
def test_what_is_no_document_of_tags_is_malformed(main, key, body):
    main.put(key, b"x")
    assert main.put(f"{key}?tagging", body).code == "MalformedXML"


@minio_differs("403 == 200", "MinIO does not implement ACLs, so the object is not public.")
def test_metadata_and_acl_stay_when_tags_change(main, nobody, key):
    said = {
        "x-amz-meta-colour": "blue",
        "content-type": "text/x",
        "cache-control": "no-store",
        "x-amz-acl": "public-read",
    }
    main.put(key, b"x", said)
    main.put(f"{key}?tagging", document([("a", "b")]))
    found = nobody.head(key)
    assert found.status == 200 and all(found.headers[name] == said[name] for name in list(said)[:3])
    assert main.delete(f"{key}?tagging").status == 204
    assert tags_of(main, key) == {} and nobody.head(key).headers["x-amz-meta-colour"] == "blue"


@pytest.mark.parametrize(
    ("headers", "found"),
    [
        ({}, {"a": "b"}),
        ({"x-amz-metadata-directive": "REPLACE"}, {"a": "b"}),
        ({"x-amz-tagging-directive": "REPLACE", "x-amz-tagging": "c=d"}, {"c": "d"}),
        ({"x-amz-tagging-directive": "REPLACE"}, {}),
    ],
    ids=["as they are", "with other metadata", "others", "none"],
)
def test_tags_of_a_copy(main, key, headers, found):
    main.put(key, b"x", {"x-amz-tagging": "a=b"})
    assert main.put(f"{key}-copy", headers={"x-amz-copy-source": key, **headers}).status == 200
    assert tags_of(main, f"{key}-copy") == found


def test_each_version_has_its_own(main, empty_bucket):
    def enabled(state):
        return f"<VersioningConfiguration><Status>{state}</Status></VersioningConfiguration>".encode()

    target = f"{empty_bucket}/v"
    assert main.put(f"{empty_bucket}?versioning", enabled("Enabled")).status == 200
    ids = [main.put(target, b"x", {"x-amz-tagging": f"n={n}"}).headers["x-amz-version-id"] for n in (1, 2)]
    assert main.put(f"{target}?tagging&versionId={ids[0]}", document([("n", "old")])).status == 200
    assert [tags_of(main, target, versionId=each) for each in ids] == [{"n": "old"}, {"n": "2"}]
    for each in ids:
        assert main.delete(f"{target}?versionId={each}").status == 204


@pytest.mark.parametrize("method", ["GET", "PUT", "DELETE"])
def test_tags_of_nothing(main, key, method):
    assert main.ask(method, f"{key}?tagging", document([]) if method == "PUT" else b"").code == "NoSuchKey"


@pytest.mark.sampled
@pytest.mark.parametrize("method", ["GET", "PUT", "DELETE"])
@pytest.mark.parametrize("who", ["alt", "nobody"])
@pytest.mark.parametrize("is_bucket", [True, False], ids=["bucket", "object"])
def test_others_neither_see_nor_change_them(request, main, bucket, key, method, who, is_bucket):
    target = bucket if is_bucket else key
    main.put(key, b"x")
    main.put(f"{target}?tagging", document([("a", "b")]))
    body = document([]) if method == "PUT" else b""
    answer = request.getfixturevalue(who).ask(method, f"{target}?tagging", body)
    assert answer.code == "AccessDenied" and tags_of(main, target) == {"a": "b"}


def configuration(tags):
    pairs = "".join(f"<Tag><Key>{key}</Key><Value>{value}</Value></Tag>" for key, value in tags)
    return f"<CreateBucketConfiguration><Tags>{pairs}</Tags></CreateBucketConfiguration>".encode()


@pytest.mark.sampled
@pytest.mark.parametrize("tags", GOOD.values(), ids=GOOD)
@minio_differs(
    "<404",
    NO_TAGS_AT_CREATION,
    cases="^(one|no value|ten|all signs|other alphabets|as long as can be|upper and lower case)$",
)
def test_a_bucket_is_made_with_its_tags(main, new_name, tags):
    target = f"/{new_name()}"
    assert main.put(target, configuration(tags.items())).status == 200
    assert tags_of(main, target) == tags if tags else main.get(f"{target}?tagging").code == "NoSuchTagSet"
    assert main.delete(target).status == 204


@minio_differs("assert '' ==", NO_TAGS_AT_CREATION)
def test_no_bucket_is_made_with_tags_that_it_cannot_have(main, new_name):
    target = f"/{new_name()}"
    assert main.put(target, configuration([("a", "1"), ("a", "2")])).code == "InvalidTag"
    assert main.head(target).status == 404


@minio_differs(
    "MalformedXML",
    "MinIO uses MalformedXML for too many tags. The API reference has InvalidTag for tags that fail validation.",
)
def test_tags_of_a_bucket(main, empty_bucket):
    target = f"{empty_bucket}?tagging"
    assert main.get(target).code == "NoSuchTagSet"
    fifty = {f"key {number}": "v" * 256 for number in range(50)}
    assert main.put(target, document(fifty.items())).status in (200, 204)
    assert tags_of(main, empty_bucket) == fifty
    assert main.put(target, document([*fifty.items(), ("one", "more")])).code == "InvalidTag"
    assert main.put(target, document([("a", "b")])).status in (200, 204)
    assert tags_of(main, empty_bucket) == {"a": "b"}
    assert main.delete(target).status == 204
    assert main.get(target).code == "NoSuchTagSet"


def test_the_null_version_of_a_bucket_without_versioning_takes_tags_and_an_acl(main, key):
    assert main.put(key, b"x").status == 200
    assert main.put(f"{key}?tagging&versionId=null", document([("a", "1")])).status == 200
    assert tags_of(main, key) == {"a": "1"}
    assert main.put(f"{key}?acl&versionId=null", headers={"x-amz-acl": "private"}).status == 200
    assert main.delete(f"{key}?tagging&versionId=null").status == 204
    assert tags_of(main, key) == {} and main.get(key).body == b"x"
