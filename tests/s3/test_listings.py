"""Compares every page of ListObjects and ListObjectsV2 with a small model, for every combination of parameters."""

import itertools
from urllib.parse import unquote_plus

import pytest

from tests.s3.client import quoted
from tests.s3.differences import minio_differs
from tests.s3.uploads import Upload

pytestmark = pytest.mark.cluster

KEYS = sorted(
    ["a", "a/", "a/1", "a/2", "a/b/1", "a/b/2", "a//x", "a-1", "a0", "ab", "b/c/d", "b/c/e", "b/f", "c d/e", "c+d/e",
     "z", "ä/1", "ä/2", "日本/1", "\U0001f600/1"],
    key=str.encode,
)  # fmt: skip
PREFIXES = ["", "a", "a/", "a/b", "b/c/", "ä/", "none", "z"]
DELIMITERS = ["", "/", "1", "/1"]


@pytest.fixture(scope="module")
def keys(is_minio):
    """MinIO refuses or hides some keys (test_keys.py records that), so its listings are compared without them."""
    return [key for key in KEYS if not (is_minio and key in ("a", "a//x"))]


@pytest.fixture(scope="module")
def filled(main, bucket, keys):
    for key in keys:
        assert main.put(f"{bucket}/{quoted(key)}", key.encode()).status == 200
    return bucket


def rows(keys, prefix="", delimiter="", after=""):
    """What a listing has, in order: keys, and prefixes in brackets."""
    found = []
    for key in keys:
        if not key.startswith(prefix) or key.encode() <= after.encode():
            continue
        end = key.find(delimiter, len(prefix)) if delimiter else -1
        row = key if end < 0 else f"[{key[: end + len(delimiter)]}]"
        if row not in found and row.strip("[]").encode() > after.encode():
            found.append(row)
    return found


def shown(page):
    keys = [unquote_plus(text) for text in page.texts("Contents/Key")]
    prefixes = [f"[{unquote_plus(text)}]" for text in page.texts("CommonPrefixes/Prefix")]
    return sorted(keys + prefixes, key=lambda row: row.strip("[]").encode())


def ways():
    for prefix, delimiter, most in itertools.product(PREFIXES, DELIMITERS, (1000, 2)):
        yield pytest.param(prefix, delimiter, most, id=f"{prefix!r} {delimiter!r} {most}")


@pytest.mark.sampled
@pytest.mark.parametrize(("prefix", "delimiter", "most"), list(ways()))
def test_version_2_page_by_page(main, filled, keys, prefix, delimiter, most):
    asked = {"list_type": 2, "prefix": prefix, "delimiter": delimiter, "max_keys": most, "encoding_type": "url"}
    found, more = [], {}
    while True:
        page = main.get(filled, **asked, **more)
        assert page.status == 200
        found += shown(page)
        assert int(page.xml.findtext("KeyCount")) == len(shown(page)) <= most
        token = page.xml.findtext("NextContinuationToken")
        assert (page.xml.findtext("IsTruncated") == "true") == (token is not None)
        if token is None:
            break
        more = {"continuation_token": token}
    assert found == rows(keys, prefix, delimiter)


@pytest.mark.sampled
@pytest.mark.parametrize(("prefix", "delimiter", "most"), list(ways()))
def test_version_1_page_by_page(main, filled, keys, prefix, delimiter, most):
    asked = {"prefix": prefix, "delimiter": delimiter, "max_keys": most, "encoding_type": "url"}
    found, marker = [], ""
    while True:
        page = main.get(filled, **asked, marker=marker)
        assert page.status == 200
        found += shown(page)
        if page.xml.findtext("IsTruncated") != "true":
            break
        marker = unquote_plus(page.xml.findtext("NextMarker") or page.texts("Contents/Key")[-1])
    assert found == rows(keys, prefix, delimiter)


@pytest.mark.sampled
@pytest.mark.parametrize(
    "after", ["", "a", "a/", "a/b/1", "a/zz", "b", "c d/e", "ä/1", "zzz", "\U0001f600/1", "\U0010ffff"]
)
@pytest.mark.parametrize("delimiter", ["", "/"])
def test_from_anywhere_on(main, filled, keys, after, delimiter):
    expected = rows(keys, "", delimiter, after)
    assert shown(main.get(filled, list_type=2, start_after=after, delimiter=delimiter, encoding_type="url")) == expected
    assert shown(main.get(filled, marker=after, delimiter=delimiter, encoding_type="url")) == expected


def test_a_marker_inside_a_common_prefix_skips_all_of_its_versions(main, empty_bucket):
    """The API reference leaves out a common prefix that is not lexicographically greater than the marker."""
    for key in ("a/1", "a/2", "b/1"):
        main.put(f"{empty_bucket}/{key}")
    page = main.get(empty_bucket, versions="", delimiter="/", key_marker="a/1")
    assert page.texts("CommonPrefixes/Prefix") == ["b/"]


@minio_differs(r"\[\] == ", "MinIO lists no uploads without a prefix. By the API reference, the prefix is optional.")
def test_a_marker_inside_a_common_prefix_skips_all_of_its_uploads(main, empty_bucket):
    uploads = [Upload(main, f"{empty_bucket}/{key}") for key in ("a/1", "a/2", "b/1")]
    page = main.get(empty_bucket, uploads="", delimiter="/", key_marker="a/1")
    for upload in uploads:
        upload.abort()
    assert page.texts("CommonPrefixes/Prefix") == ["b/"]


@minio_differs(
    r"\(400, ",
    "MinIO refuses an empty token, and the API reference has no rule. We accept it, because clients send it for the "
    "first page.",
)
def test_an_empty_continuation_token_starts_at_the_beginning(main, filled, keys):
    page = main.get(filled, list_type=2, continuation_token="", encoding_type="url")
    assert (page.status, shown(page), page.xml.findtext("ContinuationToken")) == (200, rows(keys), "")


def test_no_keys_at_all(main, filled):
    page = main.get(filled, list_type=2, max_keys=0)
    assert shown(page) == [] and page.xml.findtext("IsTruncated") == "false"


@pytest.mark.parametrize(
    "asked",
    [
        {"max_keys": "-1"},
        {"max_keys": "x"},
        {"max_keys": "1.5"},
        {"encoding_type": "base64"},
        {"list_type": 2, "continuation_token": "%%%"},
        {"list_type": 2, "continuation_token": "/w=="},
    ],
    ids=str,
)
@minio_differs(
    r"\(200, ''\)",
    "MinIO accepts a token that is not UTF-8. Tokens are opaque, and ours always are UTF-8.",
    cases="/w==",
)
def test_a_way_to_ask_that_is_none(main, filled, asked):
    answer = main.get(filled, **asked)
    assert (answer.status, answer.code) == (400, "InvalidArgument")


def test_a_row_says_what_its_object_is(main, filled):
    page = main.get(filled, prefix="a/1")
    row = page.xml.find("Contents")
    headers = main.head(f"{filled}/a/1").headers
    assert row.findtext("ETag") == headers["etag"]
    assert row.findtext("Size") == headers["content-length"] == "3"
    assert row.findtext("StorageClass") == "STANDARD"
    assert row.findtext("Owner/ID") == main.get("/").xml.findtext("Owner/ID")


@pytest.mark.parametrize(("asked", "has_owner"), [({}, False), ({"fetch_owner": "true"}, True)], ids=str)
def test_version_2_shows_owners_to_who_asks(main, filled, asked, has_owner):
    page = main.get(filled, list_type=2, prefix="z", **asked)
    assert (page.xml.find("Contents/Owner") is not None) is has_owner


def test_what_was_asked_is_said_again(main, filled):
    root = main.get(filled, list_type=2, prefix="a b&", delimiter="<", start_after='"', max_keys=7).xml
    said = [root.findtext(name) for name in ("Name", "Prefix", "Delimiter", "StartAfter", "MaxKeys", "KeyCount")]
    assert said == [filled[1:], "a b&", "<", '"', "7", "0"]


def test_a_listing_is_up_to_date(main, empty_bucket):
    for number in range(5):
        assert main.put(f"{empty_bucket}/{number}", b"x").status == 200
        assert len(main.keys(empty_bucket)) == number + 1
    for number in range(5):
        assert main.delete(f"{empty_bucket}/{number}").status == 204
        assert len(main.keys(empty_bucket)) == 4 - number
