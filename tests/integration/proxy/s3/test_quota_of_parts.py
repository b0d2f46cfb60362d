"""Parts that are being replaced or deleted leave room in a quota at once. No expirer runs here."""

import pytest

from objstore.core.uploads import RELEASED_PREFIX, hidden_container
from objstore.proxy.middleware.limits.account_quotas import AccountQuotas
from objstore.runtime.config.cluster import load_cluster
from tests.integration.proxy.s3.test_segments_of_buckets import Films
from tests.support import both_apis
from tests.support.storage_nodes import StorageNodes

SIZE = 100_000


@pytest.fixture(params=["bucket", "account"])
def films(request, tmp_path, monkeypatch):
    """A bucket with room for SIZE bytes and a manifest."""
    with StorageNodes(tmp_path, nodes=1) as nodes:
        proxy, policies, quota = nodes.proxy(), load_cluster(nodes.directory).policies, str(SIZE + 1000)
        if request.param == "account":
            monkeypatch.setattr(both_apis, "ContainerQuotas", lambda app: AccountQuotas(app, policies))
        films = Films(both_apis.Site(proxy))
        path = "/v1/AUTH_main" + (f"/{films.name}" if request.param == "bucket" else "")
        kind = "container" if request.param == "bucket" else "account"
        assert proxy.post(path, {f"x-{kind}-meta-quota-bytes": quota}).status == 204
        yield films


def begin(films):
    upload = f"/o?uploadId={films('POST', '/o?uploads').text('UploadId')}"
    reply = films("PUT", f"{upload}&partNumber=1", bytes(SIZE))
    assert reply.status == 200
    return upload, reply.headers["etag"]


def complete(films, upload, etag):
    parts = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
    reply = films("POST", upload, f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode())
    assert b"CompleteMultipartUploadResult" in reply.body


def fitting(films):
    return [films("PUT", f"/{key}", bytes(SIZE)).status for key in "ab"].count(200)


def test_a_part_that_is_sent_again_counts_once(films):
    upload, _ = begin(films)
    assert [films("PUT", f"{upload}&partNumber={number}", b"x" * SIZE).status for number in (1, 2)] == [200, 400]


def test_a_part_needs_room_beside_the_object_that_its_upload_will_replace(films):
    films.put("o", bytes(SIZE // 2))
    upload = f"/o?uploadId={films('POST', '/o?uploads').text('UploadId')}"
    assert films("PUT", f"{upload}&partNumber=1", bytes(SIZE)).status == 400
    complete(films, upload, films("PUT", f"{upload}&partNumber=1", bytes(SIZE // 2)).headers["etag"])


def test_the_parts_of_an_aborted_upload_do_not_count(films):
    upload, _ = begin(films)
    assert fitting(films) == 0
    assert films("DELETE", upload).status == 204
    assert fitting(films) == 1
    marker = f"/v1/AUTH_main/{hidden_container(films.name)}/{RELEASED_PREFIX}{upload.partition('=')[2]}"
    assert "x-delete-at" in films.site.system.head(marker, {"x-backend-allow-reserved-names": "true"}).headers


def test_parts_count_as_long_as_a_version_has_them(films):
    complete(films, *begin(films))
    films.set_versioning("Enabled")
    assert films("DELETE", "/o").status == 204 and fitting(films) == 0
    assert films("DELETE", "/o?versionId=null").status == 204 and fitting(films) == 1
