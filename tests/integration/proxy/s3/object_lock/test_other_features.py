"""Object lock together with imports, legacy versioning, older multipart objects and the Swift API's requests."""

import pytest

from tests.integration.jobs.reap.test_uploads import reap
from tests.support.object_lock import HELD, LockedBucket, hold, in_days, retained, versioning
from tests.support.s3_uploads import ACCOUNT, Upload, to_go

pytestmark = [pytest.mark.cluster, pytest.mark.long]

MODIFIED = "x-amz-objstore-modified"


def with_lock(s3, bucket):
    assert s3("PUT", bucket, query={"versioning": ""}, body=versioning("Enabled")).status == 200
    locked = LockedBucket(s3, bucket)
    assert locked.configure().status == 200
    return locked


def test_an_original_time_does_not_shorten_the_default_retention(locked):
    assert locked.configure("<Mode>COMPLIANCE</Mode><Days>2</Days>").status == 200
    version = locked.put({MODIFIED: "1500000000"})
    assert version == "1500000000.00000"
    assert locked.get().headers["x-amz-object-lock-retain-until-date"] > in_days(1)
    assert locked.delete(version).code == "AccessDenied"


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_an_original_time_does_not_replace_the_version_with_that_time(s3, site, locked, method):
    version = locked.put(retained())
    for _ in range(2):  # The version is first the newest one, and then an older one.
        s3(method, locked.name, "k", headers={MODIFIED: version})
        site.request(method, f"{ACCOUNT}/{locked.name}/k", {MODIFIED: version})
        locked.put(body=b"newer")
    assert locked.get(version).body == b"kept" and version in locked.versions()


def test_a_multipart_object_from_before_versioning_keeps_its_parts_when_it_is_locked(nodes, s3):
    upload = Upload(s3, bucket := s3.bucket())
    upload.put(1, b"kept")
    assert upload.complete().status == 200
    locked = with_lock(s3, bucket)
    assert locked.set(hold()).status == 200
    locked.put(body=b"newer")
    assert locked.delete("null").code == "AccessDenied"
    for query in ("version-id=null", "version-id=null&multipart-manifest=delete"):
        s3.swift.delete(f"{ACCOUNT}/{bucket}/k", query=query)
    reap(nodes, s3, bucket, 31)
    assert to_go(s3, bucket) == [] and locked.get("null").body == b"kept"


@pytest.mark.parametrize("method", ["PUT", "POST"])
def test_the_swift_api_refuses_lock_headers_instead_of_ignoring_them(site, locked, method):
    version = locked.put()
    for headers in (HELD, retained()):
        refused = site.request(method, f"{ACCOUNT}/{locked.name}/k", headers)
        assert refused.status == 400 and b"S3 client" in refused.body
    assert locked.versions() == [version]


@pytest.mark.parametrize("setting", ["x-versions-location", "x-history-location"])
def test_a_locked_bucket_cannot_be_the_archive_of_legacy_versioning(s3, site, locked, setting):
    path, archive = f"{ACCOUNT}/{s3.bucket()}", s3.bucket()
    refused = [site.post(path, {setting: locked.name})]
    assert site.post(path, {setting: archive}).status == 204
    assert site.put(f"{path}/k", body=b"first").status == site.put(f"{path}/k", body=b"second").status == 201
    archived = with_lock(s3, archive).versions()
    refused += [site.put(f"{path}/k", body=b"third"), site.delete(f"{path}/k")]
    assert [(each.status, b"has object lock" in each.body) for each in refused] == [(412, True)] * 3
    assert site.get(f"{path}/k").body == b"second" and LockedBucket(s3, archive).versions() == archived
