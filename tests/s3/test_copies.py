"""CopyObject: copied and replaced attributes, and permissions."""

import pytest

from tests.s3.client import quoted
from tests.s3.differences import minio_differs

pytestmark = pytest.mark.cluster

SAID = {"content-type": "text/plain", "cache-control": "no-cache", "x-amz-meta-a": "1"}


@pytest.fixture(scope="module")
def source(main, bucket):
    main.put(f"{bucket}/source", b"copied", SAID | {"x-amz-checksum-crc32": "WqxWWw=="})
    return f"{bucket}/source"


def copied(client, source, target, **headers):
    more = {name.replace("_", "-"): value for name, value in headers.items()}
    return client.put(target, b"", {"x-amz-copy-source": source} | more)


@pytest.mark.parametrize("form", ["{}", "/{}"])
def test_a_copy_is_the_same(main, source, key, form):
    answer = copied(main, form.format(source[1:]), key)
    assert answer.status == 200 and answer.xml.tag == "CopyObjectResult"
    found, original = main.get(key), main.head(source).headers
    assert found.body == b"copied"
    assert answer.xml.findtext("ETag") == found.headers["etag"] == original["etag"]
    assert {name: found.headers[name] for name in SAID} == SAID


def test_a_copy_may_say_something_else(main, source, key):
    answer = copied(main, source, key, x_amz_metadata_directive="REPLACE", x_amz_meta_b="2", content_type="text/html")
    assert answer.status == 200
    headers = main.head(key).headers
    assert (headers["x-amz-meta-b"], headers["content-type"]) == ("2", "text/html")
    assert "x-amz-meta-a" not in headers and "cache-control" not in headers


def test_an_object_copied_to_itself_has_to_change(main, key):
    main.put(key, b"x", {"x-amz-meta-a": "1"})
    assert copied(main, key, key).code == "InvalidRequest"
    assert copied(main, key, key, x_amz_metadata_directive="REPLACE", x_amz_meta_a="2").status == 200
    answer = main.get(key)
    assert (answer.body, answer.headers["x-amz-meta-a"]) == (b"x", "2")


@pytest.mark.parametrize("name", ["a b", "a+b", "a?b", "a%b", "ü", "a//b", "日本", "..", "a&b=c#d"])
@minio_differs(
    "400 == 200",
    "MinIO treats a key as a file path. By the API reference, a key may contain any Unicode character.",
    cases=r"^(a//b|\.\.)$",
)
def test_of_any_key(main, bucket, key, name):
    main.put(f"{bucket}/{quoted(name)}", name.encode())
    assert copied(main, f"{bucket}/{quoted(name)}", key).status == 200
    assert main.get(key).body == name.encode()


@minio_differs(
    "a plus", "MinIO takes + literally. The API reference only says URL-encoded; Terraform sends + for a space."
)
def test_a_plus_in_the_name_of_a_source_is_a_blank(main, bucket, key):
    """As at AWS: Terraform writes blanks so, and who means a plus has to encode it."""
    main.put(f"{bucket}/c%20d", b"a blank")
    main.put(f"{bucket}/c%2Bd", b"a plus")
    for source, expected in ((f"{bucket}/c+d", b"a blank"), (f"{bucket}/c%2Bd", b"a plus")):
        assert copied(main, source, key).status == 200
        assert main.get(key).body == expected


@pytest.mark.parametrize(
    ("said", "status", "code"),
    [
        ("{bucket}/none", 404, "NoSuchKey"),
        ("no-such-bucket-of-all/a", 404, "NoSuchBucket"),
        ("{bucket}", 400, "InvalidArgument"),
        ("", 400, "InvalidArgument"),
        ("/", 400, "InvalidArgument"),
        ("{bucket}/source?versionId=", 400, "InvalidArgument"),
    ],
)
@minio_differs(
    r"\(200, ''\)",
    "MinIO ignores an empty version id, and the API reference has no rule. We refuse it, so that an unset variable "
    "cannot select the current version.",
    cases="versionId=-",
)
def test_a_source_that_is_none(main, bucket, source, key, said, status, code):
    answer = copied(main, said.replace("{bucket}", bucket[1:]), key)
    assert (answer.status, answer.code) == (status, code)
    assert main.head(key).status == 404


def test_a_directive_that_is_none(main, source, key):
    assert copied(main, source, key, x_amz_metadata_directive="MOVE").code == "InvalidArgument"


@pytest.mark.parametrize(
    ("conditions", "status"),
    [
        ({"x_amz_copy_source_if_match": "{etag}"}, 200),
        ({"x_amz_copy_source_if_match": '"x"'}, 412),
        ({"x_amz_copy_source_if_none_match": '"x"'}, 200),
        ({"x_amz_copy_source_if_none_match": "{etag}"}, 412),
        ({"x_amz_copy_source_if_modified_since": "Thu, 01 Dec 1994 16:00:00 GMT"}, 200),
        ({"x_amz_copy_source_if_unmodified_since": "Thu, 01 Dec 1994 16:00:00 GMT"}, 412),
        (
            {
                "x_amz_copy_source_if_match": "{etag}",
                "x_amz_copy_source_if_unmodified_since": "Thu, 01 Dec 1994 16:00:00 GMT",
            },
            200,
        ),
    ],
    ids=str,
)
@minio_differs(
    "412 == 200",
    "MinIO checks both conditions. By the API reference, a matching ETag overrides if-unmodified-since.",
    cases=r"if_match': '\{etag\}', .*unmodified",
)
def test_a_condition_about_the_source(main, source, key, conditions, status):
    etag = main.head(source).headers["etag"]
    answer = copied(main, source, key, **{name: value.replace("{etag}", etag) for name, value in conditions.items()})
    assert answer.status == status
    assert main.head(key).status == (200 if status == 200 else 404)


def test_nobody_copies_what_he_may_not_read(alt, main, source, new_name):
    target = f"/{new_name()}"
    assert alt.put(target).status == 200
    assert copied(alt, source, f"{target}/stolen").code == "AccessDenied"
    assert alt.keys(target) == [] and alt.delete(target).status == 204


def test_nobody_copies_to_where_he_may_not_write(alt, main, bucket, new_name):
    own = f"/{new_name()}"
    alt.put(own)
    alt.put(f"{own}/a", b"x")
    assert copied(alt, f"{own}/a", f"{bucket}/planted").code == "AccessDenied"
    assert main.head(f"{bucket}/planted").status == 404
    alt.empty(own)
    alt.delete(own)
