"""A site reports a bucket as deleted, so that the other site removes its objects, only if a majority proves that."""

from contextlib import closing, suppress
from types import SimpleNamespace

import pytest

from objstore.admin.site.buckets import ID_FIELD, BucketItems
from objstore.admin.site.store import SiteError, SiteStore
from tests.support.damaged_nodes import damage_database
from tests.support.storage_nodes import StorageNodes

BUCKET, ITEM = "/v1/AUTH_a/c", "bucket/AUTH_a/c"
KNOWN = {ID_FIELD: "id"}


@pytest.fixture
def site(tmp_path):
    with StorageNodes(tmp_path) as nodes, closing(SiteStore(SimpleNamespace(etc=tmp_path))) as store:
        proxy = nodes.proxy(allow_account_management="yes")
        assert proxy.put(BUCKET).status == 201
        yield SimpleNamespace(nodes=nodes, proxy=proxy, store=store, items=BucketItems(store))


@pytest.mark.parametrize("path", [BUCKET, "/v1/AUTH_a"], ids=["bucket", "account"])
def test_a_deletion_is_reported(site, path):
    assert site.proxy.delete(path).status == 204
    assert site.items.read(ITEM, KNOWN) == {}


def test_a_damaged_time_of_deletion_is_not_reported(site):
    """Replication gives every replica the greatest time."""
    assert [site.proxy.delete(BUCKET).status, site.proxy.put(BUCKET).status] == [204, 201]
    assert site.proxy.put(f"{BUCKET}/o").status == 201
    statement = "UPDATE container_info SET delete_timestamp = '3' || substr(delete_timestamp, 2)"
    damage_database(site.nodes, "AUTH_a/c", statement)
    with pytest.raises(SiteError, match="its replicas do not confirm"):
        site.items.read(ITEM, KNOWN)


def test_an_account_that_one_replica_takes_for_deleted_is_not_reported(site):
    damage_database(site.nodes, "AUTH_a", "UPDATE account_stat SET status = 'DELETED'", count=1)
    for _ in range(20):  # Any replica may serve a read.
        with site.store.proxy.infos.changing("AUTH_a"), suppress(SiteError):
            assert site.items.read(ITEM, KNOWN) != {}
