"""ListObjectVersions: pages of any size add up to the same listing."""

from urllib.parse import unquote

import pytest

from tests.support.s3_site import S3Site
from tests.support.storage_nodes import StorageNodes

KEYS = ["a", "a.b", "a/b", "a/c", "a0", "b", "b/", "b/0.1", "b/0.2", "c d&e<é", "c/d/e", "d\x01"]
VERSIONING = b"<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>"


@pytest.fixture(scope="module")
def s3(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes")) as nodes:
        made = S3Site(nodes.proxy())
        made("PUT", "versions")
        for key in KEYS[::2]:
            made("PUT", "versions", key, body=b"null")
        made("PUT", "versions", query={"versioning": ""}, body=VERSIONING % b"Enabled")
        for key in KEYS:
            made("PUT", "versions", key, body=b"one")
        for key in KEYS[::3]:
            made("DELETE", "versions", key)
        made("PUT", "versions", query={"versioning": ""}, body=VERSIONING % b"Suspended")
        for key in KEYS[1::4]:
            made("PUT", "versions", key, body=b"null again")
        yield made


def page(s3, **query):
    named = {name.replace("_", "-"): value for name, value in query.items() if value}
    return s3("GET", "versions", query={"versions": "", "encoding-type": "url", **named}).xml


def items(found):
    """(key, version id) of each version and marker, and common prefixes."""
    versions = [
        (unquote(each.findtext("Key")), each.findtext("VersionId"), each.findtext("IsLatest"))
        for each in found
        if each.tag in ("Version", "DeleteMarker")
    ]
    return versions, [unquote(each.findtext("Prefix")) for each in found.findall("CommonPrefixes")]


@pytest.mark.long
def test_versions_of_all_keys_are_listed_newest_first(s3):
    versions, _ = items(page(s3))
    keys = list(dict.fromkeys(key for key, _, _ in versions))
    assert keys == KEYS
    assert [sum(latest == "true" for name, _, latest in versions if name == key) for key in keys] == [1] * len(keys)
    assert max(sum(id == "null" for name, id, _ in versions if name == key) for key in keys) == 1
    assert [id for key, id, _ in versions if key == "a"][-1] == "null"


def grouped(versions, prefix, delimiter):
    """What a listing with these parameters shows of all."""
    kept, prefixes = [], []
    for each in versions:
        key = each[0]
        if not key.startswith(prefix):
            continue
        end = key.find(delimiter, len(prefix)) if delimiter else -1
        if end < 0:
            kept.append(each)
        elif key[: end + len(delimiter)] not in prefixes:
            prefixes.append(key[: end + len(delimiter)])
    return kept, prefixes


@pytest.mark.long
@pytest.mark.parametrize("most", [1, 2, 3, 7, 1000])
@pytest.mark.parametrize(
    ("prefix", "delimiter"),
    [
        ("", ""),
        ("a", ""),
        ("", "/"),
        ("a/", "/"),
        ("b/", "/"),
        ("", "."),
        ("b", "."),
        ("", "0"),
        ("b/0", "0."),
        ("x", ""),
    ],
)
def test_pages_add_up(s3, prefix, delimiter, most):
    everything, _ = items(page(s3))
    found, prefixes = [], []
    key, version = "", ""
    for _ in range(100):
        one = page(
            s3, prefix=prefix, delimiter=delimiter, key_marker=key, version_id_marker=version, max_keys=str(most)
        )
        versions, common = items(one)
        assert len(versions) + len(common) <= most
        found += versions
        prefixes += common
        if one.findtext("IsTruncated") == "false":
            break
        key, version = unquote(one.findtext("NextKeyMarker")), one.findtext("NextVersionIdMarker")
    assert (found, prefixes) == grouped(everything, prefix, delimiter)


def test_a_listing_goes_on_after_the_null_version_by_its_id(s3):
    everything, _ = items(page(s3))
    for position, (key, id, _) in enumerate(everything):
        if id == "null":
            after, _ = items(page(s3, key_marker=key, version_id_marker="null"))
            assert after == everything[position + 1 :]


@pytest.mark.parametrize(
    "query",
    [
        {"version-id-marker": "1234567890.12345"},
        {"key-marker": "a", "version-id-marker": ""},
        {"key-marker": "a", "version-id-marker": "x"},
        {"max-keys": "x"},
        {"max-keys": "-1"},
        {"encoding-type": "base64"},
    ],
    ids=str,
)
def test_parameters_that_cannot_be(s3, query):
    assert s3("GET", "versions", query={"versions": "", **query}).code == "InvalidArgument"


def test_no_keys_are_no_more_than_that(s3):
    found = page(s3, max_keys="0")
    assert (items(found), found.findtext("IsTruncated")) == (([], []), "false")
