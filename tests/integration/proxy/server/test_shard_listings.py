"""Listings of containers that objstore shards, through the proxy and over real storage servers."""

import json
import random
import shutil
from contextlib import closing
from urllib.parse import quote, urlencode

import pytest

from objstore.core.uploads import hidden_container
from objstore.core.wire.consistency.times import SPREAD
from objstore.core.wire.shard_range import WANTS_ROWS
from objstore.proxy.server.shards import listing
from objstore.proxy.server.shards.reads import ShardReads
from tests.integration.proxy.server.test_sharded import random_name, random_query
from tests.support.database_replicas import Replicas, rows
from tests.support.object_lock import versioning
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import Upload, behind
from tests.support.sharder import ShardWorld
from tests.support.storage_nodes import StorageNodes, eventually

ROOT = "AUTH_a/c"


class Site:
    def __init__(self, nodes, proxy, world, databases):
        self.nodes, self.proxy, self.world, self.databases = nodes, proxy, world, databases
        assert proxy.put(f"/v1/{ROOT}").status == 201

    def change(self, method, names, root=ROOT):
        for name in names:
            assert self.proxy.request(method, f"/v1/{root}/{name}".encode().decode("latin-1")).status in (201, 204, 404)

    def items(self, root=ROOT, headers=(), /, **query):
        response = self.proxy.get(f"/v1/{root}", headers, query=urlencode(query, quote_via=quote))
        assert (response.status, response.headers["content-length"]) == (200, str(len(response.body)))
        return json.loads(response.body)

    def names(self, **query):
        return [item["name"] for item in self.items(**query)]

    def brokers(self, index):
        names = tuple(self.world.map(ROOT).listed[index].name.split("/"))
        return [self.databases.broker(position, names=names) for position in range(3)]


@pytest.fixture
def site(request, tmp_path):
    with StorageNodes(tmp_path, consistency=getattr(request, "param", "strong")) as nodes:
        proxy = nodes.proxy()
        with closing(ShardWorld(nodes, proxies=[proxy])) as world, closing(Replicas(nodes, "container")) as databases:
            yield Site(nodes, proxy, world, databases)


@pytest.fixture
def sharded(site):
    site.change("PUT", "abmz")
    site.world.split(ROOT, ["b", "m"])
    return site


@pytest.mark.long
@pytest.mark.parametrize("seed", range(2))
def test_every_listing_equals_that_of_one_database_after_each_step(site, seed):
    rng, bounds = random.Random(seed), ["a/", "a/a", "b", "b/a"]
    assert site.proxy.put("/v1/AUTH_a/plain").status == 201

    def change_and_check(count):
        for name in [random_name(rng) for _ in range(count)]:
            method = rng.choice(["PUT", "PUT", "DELETE"])
            for root in (ROOT, "AUTH_a/plain"):
                site.change(method, [name], root)
        for query in ({}, *(random_query(rng, bounds) for _ in range(5))):
            for headers in ({}, dict([WANTS_ROWS])):
                found, expected = (
                    [(item.get("name"), item.get("subdir"), item.get("deleted")) for item in items]
                    for items in (site.items(root, headers, **query) for root in (ROOT, "AUTH_a/plain"))
                )
                assert found == expected, (query, headers)

    change_and_check(40)
    for begin in (
        lambda: site.world.begin(ROOT, bounds[::2]),
        lambda: site.world.begin(ROOT, ["a/a"]),
        lambda: site.world.begin_merge(ROOT, 1, 4),
    ):
        begin()
        while site.world.step(ROOT):
            change_and_check(4)


def test_a_page_of_one_shard_needs_one_quorum_read_of_it_and_one_of_the_root(sharded):
    sharded.names()
    sharded.nodes.seen.clear()
    assert sharded.names(marker="b", limit=1, write_times="true") == ["m"]
    gets = [path for _, _, method, path, _ in sharded.nodes.seen if method == "GET"]
    assert [path.split("/", 3)[3] for path in gets] == [sharded.world.map(ROOT).listed[1].name]
    assert sharded.proxy.get(f"/v1/{ROOT}", query="limit=10001").status == 412
    assert sharded.proxy.get(f"/v1/{ROOT}", query="marker=%ff").status == 400


@pytest.mark.long
@pytest.mark.parametrize("site", ["available"], indirect=True)
def test_shards_are_listed_without_strong_consistency(sharded):
    sharded.world.merge(ROOT, 0, 2)
    eventually(lambda: b'"z"' in (body := sharded.proxy.get(f"/v1/{ROOT}").body) and b'"a"' in body, "all are listed")


@pytest.mark.long
def test_rows_of_two_policies_are_listed_in_one_order_while_a_drive_is_missing(sharded):
    """The rows of a bucket that is being moved name either policy."""
    for broker in sharded.brokers(1):
        broker.add_many([row._replace(storage_policy_index=2) for row in rows("c", "d/1")])
    sharded.nodes.unplug(0)
    assert [item.get("name") or item["subdir"] for item in sharded.items(delimiter="/")] == [*"abc", "d/", *"mz"]
    assert [row["storage_policy_index"] for row in sharded.items(ROOT, dict([WANTS_ROWS]))] == [0, 0, 2, 2, 0, 0]


@pytest.mark.long
def test_a_listing_follows_a_split_that_ends_while_it_runs(sharded, monkeypatch):
    original, splits = ShardReads.listing, [["c"]]

    def after_a_split(reads, *arguments):
        if splits:
            sharded.world.split(ROOT, splits.pop())
            sharded.change("PUT", "c")
        return original(reads, *arguments)

    monkeypatch.setattr(ShardReads, "listing", after_a_split)
    assert sharded.names() == list("abcmz")


@pytest.mark.long
def test_a_listing_that_needs_a_lost_shard_is_503(sharded):
    for broker in sharded.brokers(0):
        shutil.rmtree(broker.database.location.directory)
    assert sharded.proxy.get(f"/v1/{ROOT}").status == 503
    assert sharded.names(marker="b") == ["m", "z"]


def test_the_replicas_of_a_shard_that_cannot_be_repaired_are_listed_by_majority(sharded):
    for missing, row in enumerate(rows("c", "d", "e")):
        for broker in (each for at, each in enumerate(sharded.brokers(1)) if at != missing):
            broker.add(row)
    sharded.nodes.refuses = lambda kind, node, environ: environ["REQUEST_METHOD"] == SPREAD
    assert sharded.names() == list("abcdemz")


@pytest.mark.long
def test_a_root_that_is_created_again_with_another_policy_lists_its_new_objects(sharded):
    sharded.change("DELETE", "abmz")
    assert sharded.proxy.delete(f"/v1/{ROOT}").status == 204
    assert sharded.proxy.get(f"/v1/{ROOT}").status == 404
    assert sharded.proxy.put(f"/v1/{ROOT}", {"x-storage-policy": "silver"}).status == 201
    sharded.change("PUT", "az")
    assert sharded.names() == ["a", "z"]


@pytest.mark.long
def test_uploads_and_parts_are_listed_across_shards(site):
    s3 = S3Site(site.proxy)
    bucket = s3.bucket()
    uploads = [Upload(s3, bucket, key) for key in ("a/1", "a/2", "b")]
    for number in (1, 2, 3):
        uploads[0].put(number, b"x")

    def listed():
        queries = ({}, {"delimiter": "/"}, {"key-marker": "a/1", "max-uploads": 1})
        parts = s3("GET", bucket, "a/1", query={"uploadId": uploads[0].id})
        return parts.texts("PartNumber"), [s3("GET", bucket, query={"uploads": ""} | each).body for each in queries]

    before = listed()
    site.world.split(f"AUTH_a/{hidden_container(bucket)}", behind(s3, bucket)[:-1])
    assert listed() == before and before[0] == ["1", "2", "3"]


def s3_pages(s3, bucket, query, markers):
    """Returns the keys and common prefixes of each page. markers: The element that gives each parameter."""
    pages, after = [], {}
    while len(pages) < 50:
        page = s3("GET", bucket, query=query | after)
        pages.append(sorted(page.texts("Key") + [each for each in page.texts("Prefix") if each]))
        if page.text("IsTruncated") == "false":
            return pages
        after = {parameter: text for parameter, name in markers.items() for text in page.texts(name)}
    raise AssertionError("the listing does not end")


def test_short_pages_of_s3_miss_and_repeat_nothing_and_swift_gets_none(site, monkeypatch):
    monkeypatch.setattr(listing, "_SPARSE_SHARDS_MAX", 1)
    s3 = S3Site(site.proxy)
    bucket = s3.bucket()
    s3("PUT", bucket, query={"versioning": ""}, body=versioning("Enabled"))
    for key in ("a/1", "a/5", "b/1", "c"):
        s3("PUT", bucket, key)
    for key in ("a/1", "b/1"):
        s3("DELETE", bucket, key)
    site.world.split(f"AUTH_a/{bucket}", ["a/", "a/2", "a/3", "b/2", "b/3"])
    of_versions = {"key-marker": "NextKeyMarker", "version-id-marker": "NextVersionIdMarker"}
    for query, markers, keys, folders in (
        ({}, {"marker": "NextMarker"}, ["a/5", "c"], ["a/", "c"]),
        ({"list-type": 2}, {"continuation-token": "NextContinuationToken"}, ["a/5", "c"], ["a/", "c"]),
        ({"versions": ""}, of_versions, ["a/1", "a/1", "a/5", "b/1", "b/1", "c"], ["a/", "b/", "c"]),
    ):
        for delimiter, expected in (("", keys), ("/", folders)):
            pages = s3_pages(s3, bucket, query | {"delimiter": delimiter}, markers)
            # A listing of versions shows every row that it reads, so it has no reason to end early.
            is_short = "versions" not in query
            assert (sum(pages, []), len(pages) > 2) == (expected, is_short), (query, delimiter)
    assert [item["name"] for item in site.items(f"AUTH_a/{bucket}")] == ["a/5", "c"]
