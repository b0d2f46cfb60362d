"""Lowering the consistency in a directory that is not running."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from objstore.admin.configuration import consistency_rules
from objstore.admin.reports.stored_totals import local_drives
from objstore.admin.versioned_buckets import BucketWithEntries, ConsistencyNeeded
from objstore.cluster.directory import ClusterDirectory
from objstore.core.object_lock import BUCKET_LOCK
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.site import ACTIVE, SitePairing
from tests.support.cluster import objstore


@pytest.fixture
def root(tmp_path):
    assert objstore("init", tmp_path, "--dev", "--port", 0, "--part-power", 2)[0] == 0
    return tmp_path


def test_a_cluster_that_has_never_had_a_bucket_can_leave_strong_consistency(root):
    assert objstore("config", "set", root, "consistency=available")[0] == 0
    assert not load_cluster(root / "etc").is_strong


@pytest.mark.parametrize(
    ("sysmeta", "feature", "refusal"),
    [
        ({}, "", ""),
        ({BUCKET_LOCK: "true"}, "", "or are being moved: a/bucket; "),
        ({}, "classes", "has storage classes"),
        ({}, "site", "has a second site"),
    ],
)
def test_only_the_features_that_need_strong_consistency_keep_it(root, monkeypatch, sysmeta, feature, refusal):
    def versioned_buckets(cluster, *, where=lambda _: True):
        return [BucketWithEntries("AUTH_a", "bucket")] * where(SimpleNamespace(sysmeta=sysmeta, metadata={}))

    monkeypatch.setattr(consistency_rules, "versioned_buckets", versioned_buckets)
    (local_drives(ClusterDirectory(root), "container")[0] / "containers" / "1").mkdir(parents=True)
    if feature == "site":
        monkeypatch.setattr(consistency_rules.SiteFile, "current", lambda _: SitePairing(role=ACTIVE))
    elif feature == "classes":
        conf = root / "etc" / "swift.conf"
        conf.write_text(f"{conf.read_text()}\n[storage-policy:9]\nname = cold\nstorage_classes = STANDARD_IA\n")
    directory = ClusterDirectory(root)
    change = consistency_rules.endangering_change(directory, {"objstore.consistency": "available"})
    with pytest.raises(ConsistencyNeeded, match=refusal) if refusal else nullcontext():
        consistency_rules.check_tolerated(directory, change)


def test_a_change_is_taken_back_if_a_bucket_begins_to_need_it_meanwhile(root, monkeypatch):
    refusals = iter(["", "a/late needs it"])

    def check_tolerated(directory, change):
        if refusal := next(refusals):
            raise ConsistencyNeeded(refusal)

    monkeypatch.setattr(consistency_rules, "check_tolerated", check_tolerated)
    code, _, error = objstore("config", "set", root, "consistency=available")
    assert code == 1 and "a/late" in error
    assert load_cluster(root / "etc").is_strong
