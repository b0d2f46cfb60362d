"""Two proxies choose the same timestamp for different writes of one object."""

import pytest

from objstore.runtime.clock import SystemClock
from objstore.storage.resolve import committed_name
from tests.integration.proxy.erasure.conftest import LARGE, SMALL, body_of
from tests.support.clock import SimClock
from tests.support.s3_site import S3Site

OLD, ONE, OTHER = (body_of(SMALL, seed) for seed in range(3))
ENABLED = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


@pytest.mark.parametrize(("holders", "expected"), [({0, 1}, OLD), ({1, 2, 3}, ONE)], ids=["split", "quorum"])
def test_fragments_of_two_writes_do_not_add_up_to_a_quorum(site, holders, expected):
    site.put(OLD)
    stamp = {"x-timestamp": SystemClock().now().internal}
    site.interrupted_put(ONE, prepared=holders, headers=stamp)
    site.interrupted_put(OTHER, prepared={0, 1, 2, 3} - holders, headers=stamp)
    for _ in range(2):
        response = site.get()
        assert (response.status, response.body == expected) == (200, True)


def test_a_fragment_of_the_losing_write_does_not_hide_the_object(site):
    stamp = {"x-timestamp": SystemClock().now().internal}
    site.interrupted_put(OTHER, prepared={0}, headers=stamp)
    assert site.put(ONE, stamp).status == 201
    (stray,) = site.files(0)
    stray.rename(stray.with_name(committed_name(stray.name)))  # The reconstructor would commit it.
    assert {site.get().body for _ in range(8)} == {ONE}


@pytest.mark.parametrize(("method", "size"), [("PUT", SMALL), ("PUT", LARGE), ("DELETE", 0)])
def test_a_version_whose_id_is_taken_is_not_acknowledged(site, monkeypatch, method, size):
    stopped = SimClock(SystemClock().now().seconds)
    monkeypatch.setattr("objstore.middleware.objects.versioning.filter.SystemClock", lambda: stopped)
    s3 = S3Site(site.proxy)
    bucket = s3.bucket()
    assert s3("PUT", bucket, query={"versioning": ""}, body=ENABLED).status == 200
    version = s3("PUT", bucket, "key", body=ONE).headers["x-amz-version-id"]
    assert s3(method, bucket, "key", body=body_of(size, 9)).status == 503
    assert s3("GET", bucket, "key", query={"versionId": version}).body == ONE
    stopped.advance(1)
    assert s3(method, bucket, "key", body=body_of(size, 9)).headers["x-amz-version-id"] != version
