"""Who may start a move, what refuses one, and how the daemons carry it out."""

import json
import os
import re
from collections import Counter

import pytest

from objstore.backend.daemon.move_reports import move_reports
from objstore.backend.daemon.pace import Pacer
from objstore.backend.daemon.pass_ import PassReport
from objstore.core.bucket_move import MovePhase
from objstore.core.timestamp import Timestamp
from objstore.core.wire.probe import DriveSpace
from objstore.http.wsgi import drive_probe
from objstore.jobs.move import scan
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from tests.integration.container.passes.test_reconcile import Misplacement
from tests.integration.proxy.server.moves.test_clients import Bucket
from tests.support.moves import ACCOUNT, MoveWorld
from tests.support.s3_uploads import Upload
from tests.support.storage_nodes import StorageNodes

VERSIONING = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def refusals(world, bucket, policy="silver"):
    answer = world.request("POST", bucket.name, policy)
    assert answer.status == 409 and world.record(bucket.name) is None
    return " ".join(json.loads(answer.body)["plan"]["refusals"])


@pytest.mark.long
@pytest.mark.parametrize("method", ["GET", "POST"])
def test_the_owner_of_a_bucket_may_not_move_it(world, method):
    bucket = Bucket(world)
    assert world.request(method, bucket.name, "silver", environ={}).status == 403
    assert world.record(bucket.name) is None


def test_unknown_names_are_refused(world):
    assert world.request("POST", "absent", "silver").status == 404
    for policy in ("", "bronze"):
        answer = world.request("POST", Bucket(world).name, policy)
        assert answer.status == 400 and b"expected one of gold, silver" in answer.body


@pytest.mark.long
def test_a_plan_changes_nothing_and_a_move_that_does_not_fit_is_refused(world, monkeypatch):
    bucket = Bucket(world, b"x" * 1000)
    plan = world.report(bucket.name, "silver")["plan"]
    assert (plan["objects"], plan["bytes"], plan["written_bytes"], plan["refusals"]) == (1, 1000, 2000, [])
    monkeypatch.setattr(drive_probe, "drive_space", lambda path, reserve: DriveSpace(10, os.path.basename(path)))
    assert "needs 50 B and has 10 B free" in refusals(world, bucket)


def test_servers_that_are_down_refuse_a_move_but_not_its_reversal(world):
    bucket, running = Bucket(world), Bucket(world).moving()
    world.nodes.refuses = lambda kind, node, environ: (node, environ["REQUEST_METHOD"]) == (1, "PROBE")
    try:
        assert re.search(r"these drives do not respond: 127.0.0.1:\d+/sd1", refusals(world, bucket))
        world.start(running.name, "gold")
    finally:
        world.nodes.refuses = lambda *_: False
    running.ends_as((b"old", "old"), "gold")


def test_a_quota_of_the_target_policy_refuses_a_move(world):
    bucket, name = Bucket(world), "x-account-sysmeta-quota-bytes-policy-2"
    world.proxy.post(f"/v1/{ACCOUNT}", {name: "2"})
    try:
        assert "X-Account-Quota-Bytes-Policy-silver is 2" in refusals(world, bucket)
    finally:
        world.proxy.post(f"/v1/{ACCOUNT}", {name: ""})


@pytest.mark.long
def test_a_move_needs_strong_consistency(tmp_path):
    with StorageNodes(tmp_path, consistency="available") as nodes:
        world = MoveWorld(nodes)
        assert "needs strong consistency" in refusals(world, Bucket(world))
        world.close()


def test_a_hidden_container_that_is_created_during_the_move_arrives_too(world):
    s3, bucket = world.s3, world.s3.bucket()
    world.start(bucket, "silver")
    assert s3("PUT", bucket, query={"versioning": ""}, body=VERSIONING).status == 200
    assert s3("PUT", bucket, "k", body=b"x").status == 200
    world.advance(bucket)
    assert s3("PUT", bucket, query={"versioning": ""}, body=VERSIONING).status == 200
    assert Upload(s3, bucket).put(1, b"part").status == 200
    assert world.report(bucket)["move"]["objects_left"] == 1
    world.finish(bucket)
    assert list(world.stored(bucket).values()) == [["silver"]] * 3


@pytest.mark.long
def test_a_restarted_daemon_converts_only_the_rest_and_a_failure_keeps_the_move_open(world, monkeypatch):
    bucket = Bucket(world)
    for number in range(5):
        bucket.proxy.put(f"{bucket.root}/n{number}", body=b"x")
    monkeypatch.setattr(scan, "PAGE_ROWS", 2)
    world.nodes.refuses = lambda kind, node, environ: kind == "object" and environ["PATH_INFO"].endswith("/n3")
    world.start(bucket.name, "silver")
    counts = world.run()
    assert (counts["converted"], counts["failures"], world.record(bucket.name).phase) == (5, 1, MovePhase.MOVING)
    recons = [each.finished(PassReport(0, 0, 0)) for each in world.daemons]
    (report,) = [each for recon in recons for each in move_reports(recon, 0) if each.container == bucket.name]
    assert (report.source, report.target, report.objects_left) == ("gold", "silver", 1) and report.problem.startswith(
        "n3: "
    )
    world.nodes.refuses = lambda *_: False
    world.restart()
    assert world.finish(bucket.name)["converted"] == 1


@pytest.mark.long
def test_the_next_primary_moves_a_container_whose_first_is_down(world):
    bucket, ring = Bucket(world), load(world.nodes.directory / "container.ring.gz")
    secrets = world.proxy.app.infos.services.cluster.secrets
    first = ring.primaries(ring.partition(secrets.digest(ACCOUNT, bucket.name)))[0].id
    world.start(bucket.name, "silver")
    world.run(without=[first])
    assert world.record(bucket.name).phase is MovePhase.ANNOUNCED
    world.nodes.refuses = lambda kind, node, environ: (kind, node) == ("container", first)
    world.finish(bucket.name, without=[first])
    assert world.holders(bucket.name, "o") == ["silver"]


@pytest.mark.long
def test_the_reconciler_converts_a_write_that_ended_after_the_move(tmp_path):
    with StorageNodes(tmp_path, consistency="strong") as nodes:
        late, world = Misplacement(nodes), MoveWorld(nodes)
        world.move("c", "silver")
        world.move("c", "gold")
        written = SystemClock().now()
        late.stray(b"late", at=written)
        assert late.run() == {"moved": 1} and world.holders("c", "o") == ["gold"]
        assert Timestamp.parse(late.right().headers["x-timestamp"]) == written
        world.move("c", "silver")
        assert world.proxy.get(f"/v1/{ACCOUNT}/c/o").body == b"late"
        world.close()


def test_a_scan_stops_converting_when_the_move_is_reversed(world):
    bucket, counts = Bucket(world).moving(), Counter()
    forward = scan.MoveScan(world.client, ACCOUNT, bucket.name, world.record(bucket.name))
    world.start(bucket.name, "gold")
    forward.advance(1, Pacer(0), lambda: True, counts)
    assert not counts and not forward.is_finished and world.holders(bucket.name, "o") == ["gold"]
