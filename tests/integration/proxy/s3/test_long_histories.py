"""A page costs a bounded number of rows and requests, however many deleted names or old versions it crosses."""

import json
from contextlib import closing

import pytest

from objstore.proxy.object_layer import page_reads
from objstore.proxy.object_layer.entries import history
from objstore.proxy.object_layer.snapshots import reads
from objstore.storage.db.container.broker import ContainerBroker
from tests.support.both_apis import Site
from tests.support.database_replicas import Replicas
from tests.support.long_history import LongHistory

SHAPES = {"deleted": (900, 1, 900), "mostly deleted": (900, 1, 30), "one key": (1, 900, 1), "many keys": (12, 80, 1)}
"""The number of keys, the versions of each, and the interval between the keys that are not deleted."""


@pytest.fixture(scope="module")
def site(nodes):
    return Site(nodes.proxy(), max_bucket_listing="20")


@pytest.fixture(scope="module", params=SHAPES)
def bucket(request, nodes, site):
    with closing(Replicas(nodes, "container")) as databases:
        return LongHistory(site, databases, *SHAPES[request.param])


@pytest.fixture(autouse=True)
def small_pages(monkeypatch):
    for module, name, value in (
        (page_reads, "_PAGE_COST", 150),
        (page_reads, "_READ_COST", 10),
        (history, "_FEW_ROWS", 5),
        (history, "_MANY_ROWS", 40),
        (reads, "_PAGE_ROWS", 40),
        (reads, "_FOLDER_PAGE_ROWS", 5),
    ):
        monkeypatch.setattr(module, name, value)


@pytest.mark.long_except("mostly deleted", "one key")
def test_every_first_page_reads_a_bounded_number_of_rows(bucket, monkeypatch):
    sizes, original = [], ContainerBroker.listing

    def counted(*arguments, **options):
        sizes.append(len(json.loads(body := original(*arguments, **options))))
        return body

    monkeypatch.setattr(ContainerBroker, "listing", counted)
    for title, request in bucket.requests(limit=20).items():
        sizes.clear()
        assert request().status == (409 if title == "DeleteBucket" else 200), title
        assert sum(sizes) < 500 and len(sizes) < 40, (title, sizes)


@pytest.mark.long_except("one key-_")
@pytest.mark.parametrize("delimiter", ["", "/", "_"])
def test_short_pages_add_up_to_the_whole_listing(bucket, delimiter):
    def listed(query, **options):
        found, token = [], [""]
        while token:
            page = bucket.s3(
                {"list-type": 2, "delimiter": delimiter, "continuation-token": token[0], **query}, **options
            )
            found += page.texts("Key") + page.texts("Prefix")[1:]
            token = page.texts("NextContinuationToken")
        return found

    names = sorted({key[: key.index(delimiter) + 1] if delimiter else key for key in bucket.live})
    assert listed({}, of_snapshot=True) == listed({"x-amz-objstore-at": "now"}) == listed({}) == names


@pytest.mark.long
def test_a_snapshot_and_a_marker_find_the_oldest_of_many_versions(nodes, site):
    with closing(Replicas(nodes, "container")) as databases:
        bucket = LongHistory(site, databases, 2, 50, 1)
    assert bucket.s3({"versions": ""}, of_snapshot=True).texts("VersionId") == ["null"] * 2
    page = bucket.s3({"versions": "", "key-marker": bucket.keys[0], "version-id-marker": "null"})
    assert set(page.texts("Key")) == {bucket.keys[1]}


def test_a_delimiter_does_not_apply_to_version_ids(nodes, site):
    with closing(Replicas(nodes, "container")) as databases:
        bucket = LongHistory(site, databases, 3, 2, 1)
    page = bucket.s3({"versions": "", "delimiter": "2"})
    assert (page.texts("Key"), page.texts("Prefix")[1:]) == (sorted(bucket.keys[:2] * 2), ["old/0000002"])
