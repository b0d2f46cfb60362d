"""Objects that x-amz-storage-class places: clients see no difference, and their bodies go when they go."""

import base64
import hashlib
import json
import random
import time
from collections import Counter

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.backend.peers.batch_client import BatchClient
from objstore.backend.peers.queue_rows import QueueRows, direct_client
from objstore.core.stubs import STUB
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.expire.batch import BatchExpirer
from objstore.jobs.expire.daemon import ObjectExpirer
from objstore.jobs.expire.settings import ObjectExpirerSettings
from objstore.jobs.lifecycle import sweep
from objstore.proxy.server.handlers import object_read
from objstore.proxy.server.handlers.stub_bodies import ClassBodies
from objstore.runtime import green
from tests.support.clock import SimClock
from tests.support.encryption import encrypting
from tests.support.identities import KEYED
from tests.support.s3_uploads import ACCOUNT, Upload
from tests.support.storage_classes import CLASS, COLD, ClassWorld
from tests.support.storage_nodes import eventually

long = pytest.mark.long
BODY = random.Random(1).randbytes(20_000)
ETAG = f'"{hashlib.md5(BODY).hexdigest()}"'
_KEY = b"k" * 32
SSE_C = {
    "x-amz-server-side-encryption-customer-algorithm": "AES256",
    "x-amz-server-side-encryption-customer-key": base64.b64encode(_KEY).decode(),
    "x-amz-server-side-encryption-customer-key-md5": base64.b64encode(hashlib.md5(_KEY).digest()).decode(),
}
READS = [
    {},
    {"range": "bytes=5000-9000"},
    {"range": "bytes=-7"},
    {"range": "bytes=20000-"},
    {"if-match": ETAG},
    {"if-match": '"d41d8cd98f00b204e9800998ecf8427e"'},
    {"if-none-match": ETAG},
    {"range": "bytes=1-2", "if-range": ETAG},
    {"range": "bytes=1-2", "if-range": '"other"'},
]


def cold_object(world, body=BODY, headers=COLD, **settings):
    bucket = world.bucket(**settings)
    assert world.s3("PUT", bucket, "k", body=body, headers=headers).status == 200
    return bucket


@pytest.mark.parametrize("name", ["COLD", pytest.param("WARM", marks=long)])
@pytest.mark.parametrize(
    "keys", [None, pytest.param({}, marks=long), pytest.param(SSE_C, marks=long)], ids=["plain", "SSE-S3", "SSE-C"]
)
def test_reads_get_the_same_responses_as_for_an_ordinary_object(nodes, name, keys):
    world = ClassWorld(nodes) if keys is None else ClassWorld(nodes, encrypting)
    bucket, keys = world.bucket(), keys or {}
    for key, headers in (("cold", {CLASS: name}), ("hot", {})):
        assert world.s3("PUT", bucket, key, body=BODY, headers={"x-amz-meta-a": "1", **headers, **keys}).status == 200
    assert world.bodies(bucket) == [(name, len(BODY))]
    assert world.listed(bucket) == [(name, len(BODY)), ("STANDARD", len(BODY))]
    assert len(set(world.s3("GET", bucket).texts("ETag"))) == 1
    assert world.s3.swift.head(f"{ACCOUNT}/{bucket}").headers["x-container-bytes-used"] == str(2 * len(BODY))

    def seen(method, key, headers):
        reply = world.s3(method, bucket, key, headers=headers | keys)
        shown = [reply.headers.get(each) for each in ("etag", "content-range", "x-amz-meta-a", "content-length")]
        return (reply.status, shown, reply.body) if reply.status < 400 else reply.status

    for method, headers in [("HEAD", {}), *(("GET", each) for each in READS)]:
        assert seen(method, "cold", headers) == seen(method, "hot", headers), headers


@pytest.mark.long
def test_the_swift_api_reads_copies_and_changes_it(world):
    bucket, swift = cold_object(world), world.s3.swift
    path = f"{ACCOUNT}/{bucket}/k"
    assert swift.post(path, {"x-object-meta-a": "1"}).status == 202
    found = swift.get(path)
    assert (found.body, found.headers["x-object-meta-a"], STUB in found.headers) == (BODY, "1", False)
    several = swift.get(path, {"range": "bytes=0-3,9000-9003"})
    assert several.headers["content-type"].startswith("multipart/byteranges") and BODY[9000:9004] in several.body
    assert swift.put(f"{path}2", {"x-copy-from": f"{bucket}/k"}).status == 201
    assert swift.delete(path).status == 204
    assert (world.bodies(bucket), swift.get(f"{path}2").body) == ([], BODY)
    assert json.loads(swift.get(f"{ACCOUNT}/{bucket}", query="format=json").body)[0]["hash"] == ETAG.strip('"')


@pytest.mark.long
def test_a_get_costs_one_more_lookup_and_a_head_none(world, monkeypatch):
    bucket, places = cold_object(world), []
    world.put(bucket, "hot")
    services = type(world.proxy.app.infos.services)
    locate = services.object_place
    monkeypatch.setattr(services, "object_place", lambda *names: places.append(names) or locate(*names))
    for method, key, count in (("GET", "hot", 1), ("HEAD", "k", 1), ("GET", "k", 2)):
        places.clear()
        assert (world.s3(method, bucket, key).status, len(places)) == (200, count)


@pytest.mark.long
def test_a_copy_changes_the_class_and_a_replaced_body_is_deleted(world):
    bucket = cold_object(world)
    for name, bodies in (("WARM", [("WARM", len(BODY))]), ("STANDARD_IA", []), ("COLD", [("COLD", len(BODY))])):
        assert world.s3("PUT", bucket, "k", headers={"x-amz-copy-source": f"{bucket}/k", CLASS: name}).status == 200
        assert (world.bodies(bucket), world.listed(bucket)) == (bodies, [(name, len(BODY))])
        assert world.s3("GET", bucket, "k").body == BODY
    world.put(bucket, "k")
    assert world.bodies(bucket) == []


@long
def test_a_large_body_of_unknown_length_is_placed(world):
    path, body = f"{ACCOUNT}/{world.bucket()}", BODY * 120
    stored = {"x-object-sysmeta-objstore-storage-class": "WARM"}
    assert world.s3.swift.request("PUT", f"{path}/k", stored, chunks=[body]).status == 201
    assert world.s3.swift.get(f"{path}/k").body == body
    assert world.bodies(path.rpartition("/")[2]) == [("WARM", len(body))]


@pytest.mark.long
@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"if-none-match": "*"}, 412),
        ({"content-md5": "A" * 22 + "=="}, 400),
        ({"x-amz-checksum-crc32": "AAAAAA=="}, 400),
        ({CLASS: "TEPID"}, 400),
    ],
)
def test_a_refused_upload_leaves_no_body(world, headers, status):
    bucket = cold_object(world)
    assert world.s3("PUT", bucket, "k", body=b"other", headers=COLD | headers).status == status
    assert (world.bodies(bucket), world.s3("GET", bucket, "k").body) == ([("COLD", len(BODY))], BODY)


@pytest.mark.long
def test_a_body_lasts_as_long_as_its_version(world):
    bucket = cold_object(world)
    world.set_versioning(bucket, "Enabled")
    second = world.s3("PUT", bucket, "k", body=b"second", headers=COLD).headers["x-amz-version-id"]
    assert world.s3("DELETE", bucket, "k").status == 204
    assert world.bodies(bucket) == [("COLD", 6), ("COLD", len(BODY))]
    for version, body in (("null", BODY), (second, b"second")):
        assert world.s3("GET", bucket, "k", query={"versionId": version}).body == body
        assert world.s3("DELETE", bucket, "k", query={"versionId": version}).status == 204
    assert world.bodies(bucket) == []


@pytest.mark.long
def test_the_parts_of_an_upload_are_placed_and_the_expirer_deletes_their_bodies(world):
    bucket = world.bucket()
    upload = Upload(world.s3, bucket, headers=COLD)
    assert [upload.put(number, body).status for number, body in ((1, b"replaced"), (1, BODY), (2, b"end"))] == [200] * 3
    assert upload.complete().status == 200
    assert (world.bodies(bucket), world.listed(bucket)) == ([("COLD", 3), ("COLD", 20_000)], [("COLD", 20_003)])
    assert world.s3("GET", bucket, "k", headers={"range": "bytes=19998-"}).body == BODY[-2:] + b"end"
    assert world.s3("DELETE", bucket, "k").status == 204
    assert world.s3.deleted_later
    eventually(lambda: run_expirer(world) or world.bodies(bucket) == [], "the bodies are deleted")


def run_expirer(world):
    """Runs one pass, a minute from now, of an expirer that deletes in batches where it can."""
    services, clock = world.proxy.app.infos.services, SimClock(time.time() + 60)
    secrets, rings = services.cluster.secrets, {index: each.current for index, each in services.rings.objects.items()}
    rows, settings = (
        QueueRows(direct_client(KEYED), lambda: world.ring, secrets),
        ObjectExpirerSettings.from_pairs({})[0],
    )
    batches = BatchExpirer(BatchClient(direct_client(KEYED)), rings.get, secrets, rows, 604_800.0)
    expirer = ObjectExpirer(settings, InternalClient(world.proxy.app, "test"), rows, lambda _: 0, clock, batches)
    for job in expirer.jobs(EVERYTHING):
        expirer.run(job)
    green.sleep(0.05)


def test_a_read_that_loses_its_body_to_an_overwrite_returns_the_new_object(world, monkeypatch):
    bucket, follow = cold_object(world), object_read.followed

    def late(*arguments):
        monkeypatch.undo()
        world.put(bucket, "k", b"new")
        return follow(*arguments)

    monkeypatch.setattr(object_read, "followed", late)
    assert world.s3("GET", bucket, "k").body == b"new"


def test_the_sweep_deletes_only_old_bodies_without_a_stub(world, monkeypatch):
    bucket = cold_object(world)
    monkeypatch.setattr(ClassBodies, "release", lambda *arguments: False)
    assert world.s3("PUT", bucket, "k", body=b"second", headers=COLD).status == 200
    with monkeypatch.context() as crash:
        crash.setattr("objstore.proxy.server.handlers.stub_put.upload_footers", lambda *arguments: 1 / 0)
        assert world.s3("PUT", bucket, "never", body=b"x", headers=COLD).status == 500
    monkeypatch.undo()
    assert world.sweep(bucket, days=6) == {}
    assert world.sweep(bucket) == {"bodies_released": 2}
    assert world.s3("GET", bucket, "k").body == b"second"
    assert [world.s3("DELETE", bucket, "k").status, world.s3("DELETE", bucket).status] == [204, 204]
    world.sweep(bucket)
    assert world.body_containers(bucket) == []


@long
def test_one_node_sweeps_a_container_once_a_day(world, monkeypatch):
    bucket, counts = cold_object(world), Counter()
    with monkeypatch.context() as crash:
        crash.setattr(ClassBodies, "release", lambda *arguments: False)
        world.put(bucket, "k")
    monkeypatch.setattr(sweep, "SWEEP_DAYS", 1)
    started, start = [], sweep.BodySweep.__init__
    monkeypatch.setattr(sweep.BodySweep, "__init__", lambda *arguments: started.append(start(*arguments)))
    for _ in range(2):
        counts += world.run(*world.body_containers(bucket), days=8)
    assert (len(started), counts, world.bodies(bucket)) == (1, {"bodies_released": 1}, [])


@pytest.mark.long
def test_a_change_of_the_map_affects_only_new_objects(world):
    policies = world.proxy.app.infos.services.cluster.policies
    bucket, silver = cold_object(world, headers={CLASS: "GLACIER"}), policies.by_class.pop("GLACIER")
    assert world.s3("PUT", bucket, "label", body=b"label", headers={CLASS: "GLACIER"}).status == 200
    assert (world.s3("GET", bucket, "k").body, world.bodies(bucket)) == (BODY, [("GLACIER", len(BODY))])
    policies.by_class["GLACIER"] = silver
    assert world.s3("GET", bucket, "label").body == b"label"
