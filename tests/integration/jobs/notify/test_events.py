"""Which requests have events, and what the events contain, against real storage servers."""

import hashlib
import json

import pytest

from objstore.http.wsgi import environ as keys
from objstore.jobs.expire.events import ExpiryEvents
from tests.integration.jobs.expire.test_expire import Expiry
from tests.support.events import NOTIFICATION, EventWorld, queue_rule, summary
from tests.support.lifecycle import expire, noncurrent, rule
from tests.support.s3_uploads import ACCOUNT, Upload
from tests.support.storage_nodes import StorageNodes

long = pytest.mark.long


@pytest.fixture(scope="module", params=["strong", pytest.param("available", marks=long)])
def nodes(request, tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("events"), consistency=request.param) as running:
        yield running


@pytest.fixture
def world(nodes):
    yield EventWorld(nodes)
    nodes.refuses = lambda kind, node, environ: False


def objects(records):
    return [record["s3"]["object"] for record in records]


@pytest.mark.long
def test_a_put_has_the_record_of_amazon_s3(world):
    bucket = world.bucket()
    world.put(bucket, "a b+é/c", b"hello")
    (record,) = world.deliver()
    assert record["eventTime"].endswith("Z") and len(record["s3"]["object"].pop("sequencer")) == 18
    assert (record["eventVersion"], record["eventSource"], record["eventName"]) == (
        "2.1",
        "aws:s3",
        "ObjectCreated:Put",
    )
    assert record["s3"] == {
        "s3SchemaVersion": "1.0",
        "configurationId": "all",
        "bucket": {"name": bucket, "ownerIdentity": {"principalId": "a"}, "arn": f"arn:aws:s3:::{bucket}"},
        "object": {"key": "a+b%2B%C3%A9/c", "size": 5, "eTag": hashlib.md5(b"hello").hexdigest()},
    }
    assert world.queued() == []


def test_minios_format_has_the_metadata_and_the_queue_has_it_only_encrypted(nodes):
    world = EventWorld(nodes, has_minio_format=True)
    bucket = world.bucket(versioning="Enabled")
    headers = {"content-type": "text/csv", "x-amz-meta-color": "planted", "cache-control": "no-cache"}
    version = world.s3("PUT", bucket, "k", headers=headers).headers["x-amz-version-id"]
    world.s3("PUT", bucket, "copy", headers={"x-amz-copy-source": f"{bucket}/k"})
    world.s3.swift.put(f"{ACCOUNT}/{bucket}/k.png", body=b"x")
    world.s3("DELETE", bucket, "k")
    world.s3.swift.put(f"{ACCOUNT}/{bucket}/k", query=f"version-id={version}")
    rows = [row for page in world.client.pages(f"/v1/.events/queue-{world.target.name}") for row in page.rows]
    assert len(rows) == 5 and "planted" not in str(rows)
    full = "text/csv", {"content-type": "text/csv", "X-Amz-Meta-Color": "planted", "cache-control": "no-cache"}
    found = [(each.get("contentType"), each.get("userMetadata")) for each in objects(world.deliver())]
    assert found == [full, full, ("image/png", {"content-type": "image/png"}), (None, None), full]


@pytest.mark.long
@pytest.mark.parametrize("versioning", [None, pytest.param("Enabled", marks=long)])
def test_every_change_of_a_key_has_an_event_with_a_greater_sequencer(world, versioning):
    bucket = world.bucket(versioning=versioning)
    for _ in range(2):
        world.put(bucket, "k")
        world.s3.swift.put(f"{ACCOUNT}/{bucket}/k", body=b"x")
        world.s3("DELETE", bucket, "k")
    sequencers = [each["sequencer"] for each in objects(world.deliver())]
    assert len(sequencers) == 6 and sequencers == sorted(set(sequencers))


@long
def test_an_imported_version_after_a_delete_marker_has_a_greater_sequencer(world):
    bucket = world.bucket(versioning="Enabled")
    for second, method in enumerate(("PUT", "DELETE", "PUT")):
        world.s3(method, bucket, "k", headers={"x-amz-objstore-modified": f"150000000{second}"})
    events = objects(world.deliver())
    assert [each["versionId"] for each in events] == [f"150000000{second}.00000" for second in range(3)]
    assert events[0]["sequencer"] < events[1]["sequencer"] < events[2]["sequencer"]


@pytest.mark.long
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_a_write_whose_condition_fails_at_its_commit_has_no_event(world, method):
    bucket = world.bucket(versioning="Enabled")
    world.put(bucket, "k", b"old")
    faults = world.s3.swift.faults

    def delete_first(environ):
        if environ["REQUEST_METHOD"] == method and environ["PATH_INFO"].endswith("/k"):
            faults.clear()
            world.s3("DELETE", bucket, "k")

    faults.append(delete_first)
    assert world.s3(method, bucket, "k", headers={"if-match": hashlib.md5(b"old").hexdigest()}).code == "NoSuchKey"
    names = sorted(each["eventName"] for each in world.deliver())
    assert (names, world.queued()) == (["ObjectCreated:Put", "ObjectRemoved:DeleteMarkerCreated"], [])


def test_a_multipart_upload_has_one_event_and_its_parts_have_none(world):
    bucket = world.bucket()
    aborted, upload = Upload(world.s3, bucket), Upload(world.s3, bucket)
    aborted.put(1, b"x")
    aborted.abort()
    upload.put(1, b"12345")
    etag = upload.complete().text("ETag").strip('"')
    world.s3("PUT", bucket, "copy", headers={"x-amz-copy-source": f"{bucket}/k"})
    world.s3.delete_many(bucket, [("k", ""), ("missing", "")])
    records = world.deliver()
    assert summary(records) == [
        ("ObjectCreated:CompleteMultipartUpload", "k"),
        ("ObjectCreated:Copy", "copy"),
        ("ObjectRemoved:Delete", "k"),
    ]
    assert [(each.get("size"), each.get("eTag")) for each in objects(records)[::2]] == [(5, etag), (None, None)]
    assert objects(records)[1]["size"] == 5


@long
def test_requests_of_the_swift_api_have_events(world):
    bucket, swift = world.bucket(), world.s3.swift
    path = f"{ACCOUNT}/{bucket}"
    swift.put(f"{path}/chunked", chunks=[b"x" * 70_000, b"y"])
    swift.request("COPY", f"{path}/chunked", {"destination": f"{bucket}/copy"})
    manifest = json.dumps([{"path": f"/{bucket}/copy"}]).encode()
    swift.put(f"{path}/large", body=manifest, query="multipart-manifest=put")
    swift.put(f"{path}/form", body=b"x", environ={keys.IS_FORM_UPLOAD: True})
    swift.post(f"{path}/chunked", {"x-object-meta-a": "b"})
    swift.delete(f"{path}/large", query="multipart-manifest=delete")
    records = world.deliver()
    assert summary(records) == [
        ("ObjectCreated:Put", "chunked"),
        ("ObjectCreated:Copy", "copy"),
        ("ObjectCreated:Put", "large"),
        ("ObjectCreated:Post", "form"),
        ("ObjectRemoved:Delete", "copy"),
        ("ObjectRemoved:Delete", "large"),
    ]
    assert [each["size"] for each in objects(records)[:3]] == [70_001] * 3


@pytest.mark.long
def test_versions_and_markers_are_named_and_their_moves_have_no_events(world):
    bucket = world.bucket()
    world.put(bucket, "k")
    world.set_versioning(bucket, "Enabled")
    version = world.put(bucket, "k")
    marker = world.s3("DELETE", bucket, "k").headers["x-amz-version-id"]
    for each in (marker, version, "null"):
        world.s3("DELETE", bucket, "k", query={"versionId": each})
    lone = world.s3("DELETE", bucket, "k").headers["x-amz-version-id"]
    assert [(each["eventName"], each["s3"]["object"].get("versionId")) for each in world.deliver()] == [
        ("ObjectCreated:Put", None),
        ("ObjectCreated:Put", version),
        ("ObjectRemoved:DeleteMarkerCreated", marker),
        *(("ObjectRemoved:Delete", each) for each in (marker, version, "null")),
        ("ObjectRemoved:DeleteMarkerCreated", lone),
    ]


@long
def test_a_restored_version_is_a_copy_and_a_suspended_bucket_has_null_versions(world):
    bucket = world.bucket(versioning="Enabled")
    version = world.put(bucket, "k", b"first")
    world.put(bucket, "k")
    assert world.s3.swift.put(f"{ACCOUNT}/{bucket}/k", query=f"version-id={version}").status == 201
    restored = world.s3("HEAD", bucket, "k").headers["x-amz-version-id"]
    assert restored != version
    world.set_versioning(bucket, "Suspended")
    world.put(bucket, "k")
    world.s3("DELETE", bucket, "k")
    records = world.deliver()[2:]
    assert [name for name, _ in summary(records)] == [
        "ObjectCreated:Copy",
        "ObjectCreated:Put",
        "ObjectRemoved:DeleteMarkerCreated",
    ]
    assert [(each["versionId"], each.get("size")) for each in objects(records)] == [
        (restored, 5),
        ("null", 1),
        ("null", None),
    ]


@long
def test_a_container_with_legacy_versions_stores_the_intent_before_the_write(world):
    bucket, archive = world.bucket(), world.s3.bucket()
    world.s3.swift.post(f"{ACCOUNT}/{bucket}", {"x-versions-location": archive})
    world.nodes.refuses = lambda kind, node, environ: "/queue-" in environ["PATH_INFO"]
    assert world.s3("PUT", bucket, "k").status == 503
    assert world.keys(bucket) == []


@pytest.mark.long
def test_refused_and_unmatched_requests_leave_nothing_in_the_queue(world):
    bucket = world.bucket(prefix="in/", suffix=".jpg")
    world.nodes.seen.clear()
    world.put(bucket, "out/a.jpg")
    world.put(bucket, "in/a.png")
    assert not [seen for seen in world.nodes.seen if seen[3].endswith(f"queue-{world.target.name}")]
    world.put(bucket, "in/a.jpg")
    assert world.s3("PUT", bucket, "in/a.jpg", headers={"if-none-match": "*"}).status == 412
    assert world.s3.swift.put(f"{ACCOUNT}/{bucket}/in/a.jpg", {"etag": "0" * 32}, body=b"x").status == 422
    assert world.s3.swift.delete(f"{ACCOUNT}/{bucket}/in/missing.jpg").status == 404
    assert [entry.event.key for entry in world.queued()] == ["in/a.jpg"]


@long
@pytest.mark.parametrize(("versioning", "names"), [(None, ["Delete"]), ("Enabled", ["DeleteMarkerCreated", "Delete"])])
def test_lifecycle_rules_have_expiration_events(world, versioning, names):
    bucket = world.bucket(rule(expire(1) + noncurrent(5)), versioning=versioning)
    version = world.put(bucket, "k")
    (created,) = objects(world.deliver())
    world.run(bucket, days=3)
    world.run(bucket, days=10)
    records = world.deliver()[: len(names)]
    assert summary(records) == [(f"LifecycleExpiration:{name}", "k") for name in names]
    assert objects(records)[-1].get("versionId") == version
    assert all(each["sequencer"] > created["sequencer"] for each in objects(records))


@long
def test_the_expirer_keeps_its_entry_until_the_event_is_stored(tmp_path):
    with StorageNodes(tmp_path) as nodes:
        expiry, world = Expiry(nodes), EventWorld(nodes)
        bucket = world.bucket(events=["s3:LifecycleExpiration:Delete"])
        for key in "ab":
            expiry.put(f"{ACCOUNT}/{bucket}/{key}")
        expiry.wait_for_queue(2)
        expirer = expiry.expirer()
        expirer._publish = ExpiryEvents(world.client, expiry.clock).publish
        nodes.refuses = lambda kind, node, environ: "/queue-" in environ["PATH_INFO"]
        assert expiry.run(expirer) == {"failures": 2}
        nodes.refuses = lambda kind, node, environ: False
        assert world.keys(bucket) == []
        assert expiry.run(expirer) == {"success": 2}
        assert sorted(summary(world.deliver())) == [("LifecycleExpiration:Delete", key) for key in "ab"]


def test_every_target_whose_rule_matches_gets_the_event(nodes):
    first, second = EventWorld(nodes), EventWorld(nodes)
    bucket = first.s3.bucket()
    assert first.notify(bucket, queue_rule(first.target.arn), queue_rule(second.target.arn, prefix="b")).status == 200
    first.put(bucket, "a")
    first.s3.swift.put(f"{ACCOUNT}/{bucket}/b", chunks=[b"12", b"3"])
    assert first.s3("PUT", bucket, "b", headers={"if-none-match": "*"}).status == 412
    assert [(each["key"], each["size"]) for each in objects(first.deliver())] == [("a", 1), ("b", 3)]
    assert [(each["key"], each["size"]) for each in objects(second.deliver())] == [("b", 3)]
    assert first.queued() == second.queued() == []


def test_rules_are_returned_and_name_only_targets_that_serve_the_account(nodes):
    other, world = EventWorld(nodes, accounts=("AUTH_b",)), EventWorld(nodes, accounts=("AUTH_a",))
    bucket = world.s3.bucket()
    listed = world.s3("GET", bucket, query={"notification-targets": ""}).texts("Arn")
    assert world.target.arn in listed and other.target.arn not in listed
    assert world.notify(bucket, queue_rule(other.target.arn)).code == "InvalidArgument"
    arn = f"arn:aws:sns:us-east-1:123456789012:{world.target.name}"
    assert world.notify(bucket, queue_rule(arn, form="Topic", Prefix="p")).status == 200
    shown = world.s3("GET", bucket, query=NOTIFICATION)
    assert (shown.text("Topic"), shown.text("Name"), shown.text("Value")) == (arn, "prefix", "p")
    assert world.notify(bucket).status == 200
    world.put(bucket, "p")
    assert (len(world.s3("GET", bucket, query=NOTIFICATION).xml), world.queued()) == (0, [])
