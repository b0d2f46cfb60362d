"""The calls of release 0.4 that passed an environ into the object layer still act on the store."""

import pytest

from objstore.core.snapshots import KeyPins, catalog_of
from objstore.http.wsgi.environ import OBJECT_CALL
from objstore.http.wsgi.response import Response
from objstore.object_access import pins
from objstore.object_layer import optional_events
from objstore.object_layer.page_reads import PageReads
from objstore.object_layer.parts import PartCleanup, UploadedObject
from objstore.object_layer.snapshots.catalog import BucketSnapshots
from objstore.object_layer.uploads import UploadContainer
from objstore.object_layer.versions import sharing
from tests.support.entries import VersionedBucket
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import StorageNodes

pytestmark = pytest.mark.filterwarnings("ignore:.* is deprecated; use :DeprecationWarning")


@pytest.fixture
def bucket(tmp_path):
    with StorageNodes(tmp_path, nodes=1, replicas=1, stored_format=4) as nodes:
        yield VersionedBucket(S3Site(nodes.proxy())).set_versioning()


def in_service(bucket, program):
    """Returns program(objects, request), which runs as an ObjectCall for the key `k`."""
    results = []

    def call(objects, request):
        results.append(program(objects, request))
        return request.respond(Response(204))

    assert bucket.s3.swift.request("HEAD", f"/v1/AUTH_a/{bucket.name}/k", environ={OBJECT_CALL: call}).status == 204
    return results[0]


def test_the_parts_of_an_upload_are_found_and_released(bucket):
    upload = bucket("POST", "k", "uploads").texts("UploadId")[0]
    assert bucket("PUT", "k", f"partNumber=1&uploadId={upload}", body=b"part").status == 200

    def program(objects, request):
        (environ, key, info, *_), cleanup = request, PartCleanup(objects.store)
        assert [part.size for part in UploadContainer(cleanup, request).upload("k", upload).parts()] == [4]
        assert cleanup.object_using_parts(environ, key, info, uploaded=UploadedObject(upload)) is None
        container, names = cleanup.parts(environ, key, upload)
        cleanup.delete_now(environ, container, names)
        cleanup.delete_later(environ, container, names)
        assert cleanup.release(environ, key, info, UploadedObject(upload), is_over=True)
        cleanup.clear(environ=environ, path=key)
        objects.clear_uploads(environ, key)
        return len(names), cleanup.parts(environ, key, upload)[1]

    assert in_service(bucket, program) == (1, [])
    assert bucket("GET", "", "uploads").texts("UploadId") == []


def test_snapshots_are_created_and_pinned(bucket):
    version = bucket.put("k", b"body")

    def program(objects, request):
        store, (environ, key, *_) = objects.store, request
        epoch = BucketSnapshots(store, environ, key).create("first").epoch
        catalog = catalog_of(environ["objstore.info"].container(environ, *key[1:3]).sysmeta)
        assert pins.current_row(store, environ, key) == PageReads(store, environ).rows(key, 1)[0]
        pinned = pins.pin(store, environ, key, catalog, epoch)
        assert pins.read_pins(store, environ, key) == pinned
        assert pins.unless_changed(store, environ, pins.record_of(key), pinned) is None
        assert pins.unless_changed(store, environ, pins.record_of(key), KeyPins()).status == 412
        assert sharing.may_share(store, environ, key)
        return pinned.state_in(epoch)

    assert in_service(bucket, program) == version


def test_a_long_upload_is_recognized():
    assert [optional_events.is_long_upload({"CONTENT_LENGTH": size}) for size in ("1", "9999999")] == [False, True]
