"""boto3 uses the version ids of a real MinIO after an import and after a takeover, and gets what MinIO gives it."""

import json
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from objstore.admin.reports.stored_totals import local_drives
from objstore.storage.db.connection import connect
from tests.clients.tools import python_with
from tests.support.cluster import PATIENCE_S, until
from tests.support.importing import KEY, NEW, Importer, import_cluster, ok, s3_client
from tests.support.minio_drives import FOUR, ONE, Volume
from tests.support.minio_start import Container
from tests.support.sites import caught_up, pair, small_cluster, switch
from tests.support.store_check import check_store, problems_in

pytestmark = [pytest.mark.cluster, pytest.mark.long]
SCRIPT = Path(__file__).with_name("with_imported_ids.py")


def boto3(address, user, step, ids):
    words = python_with("s3"), SCRIPT, "http://{}:{}".format(*address), user, KEY, step, ids
    environ = {"HOME": str(ids.parent), "AWS_EC2_METADATA_DISABLED": "true"}
    done = subprocess.run(words, env=environ, capture_output=True, text=True, timeout=PATIENCE_S)
    assert done.returncode == 0, done.stderr
    return done.stdout and json.loads(done.stdout)


@pytest.fixture(scope="module")
def source(request, tmp_path_factory):
    """Returns MinIO's volume, the file of its ids, and what MinIO responds to the steps `show` and `change`."""
    folder = tmp_path_factory.mktemp("source")
    volume, ids = Volume(tmp_path_factory.mktemp("minio"), getattr(request, "param", ONE)), folder / "ids"
    with volume.served() as minio:
        boto3(minio.address, "root", "fill", ids)
    with volume.copied_to(folder / "changed").served() as minio:
        return volume, ids, {step: boto3(minio.address, "root", step, ids) for step in ("show", "change")}


@pytest.mark.parametrize("source", [ONE, FOUR], ids=["one replica", "erasure coding"], indirect=True)
def test_after_a_takeover(source, tmp_path):
    volume, ids, expected = source[0].copied_to(tmp_path / "volume"), *source[1:]
    environ = {"MINIO_ROOT_USER": "root", "MINIO_ROOT_PASSWORD": KEY, "OBJSTORE_IMPORT_MINIO": "true"}
    with Container("objstore", tmp_path) as container, container.running("server", volume.source, **environ):
        assert {step: boto3(container.address, "root", step, ids) for step in expected} == expected


def test_after_an_import_and_the_repair_of_a_row(source, tmp_path):
    volume, ids, expected = source
    first = json.loads(ids.read_text())["first"]
    with volume.served() as minio, import_cluster(tmp_path / "cluster") as cluster:
        run = Importer(cluster, "http://{}:{}".format(*minio.address), tmp_path, "root")
        assert run("backups", "vault") == {"copied": 6}
        assert "version ids" not in run.notices
        assert run.rehearsed("backups", "vault") == {"unchanged": 6}
        assert boto3(cluster.address, NEW, "show", ids) == expected["show"]
        until(lambda: not problems_in(check_store(cluster.directory.etc)), "the new containers have been reported")

        remove_from_rows(cluster, first)
        assert s3_client(cluster.address, NEW).get(f"/backups/db/dump%20%C3%A9?versionId={first}").status == 404
        assert len(problems_in(check_store(cluster.directory.etc))) == 1
        assert problems_in(check_store(cluster.directory.etc, repairs=True)) == []
        assert {step: boto3(cluster.address, NEW, step, ids) for step in expected} == expected
        cluster.assert_no_traceback()


def test_a_note_names_the_buckets_whose_ids_are_not_kept(source, tmp_path):
    volume = source[0].copied_to(tmp_path / "volume")
    with volume.served() as minio:
        ok(minio.put("/plain"))
        ok(minio.put("/plain/key", b"without versions"))
    with import_cluster(tmp_path / "cluster") as cluster:
        run = Importer(cluster, volume.source, tmp_path)
        assert run.rehearsed("backups", "plain", "--new-times") == {"copied": 6}
    (note,) = (line for line in run.notices.splitlines() if "version ids are not kept" in line)
    assert note.startswith("backups: ") and "--new-times" in note


def test_at_a_second_site(source, tmp_path):
    volume, ids, expected = source
    with import_cluster(tmp_path / "active") as active, small_cluster(tmp_path / "standby") as standby:
        pair(active, standby)
        assert Importer(active, volume.source, tmp_path)("backups", "vault", "--final") == {"copied": 6}
        caught_up(standby, active)
        switch("failover", standby)
        assert {step: boto3(standby.address, NEW, step, ids) for step in expected} == expected
        standby.assert_no_traceback()


def remove_from_rows(cluster, imported_id):
    """Leaves a row as release 0.5 writes it."""
    (drive,) = local_drives(cluster.directory, "container")
    for path in drive.glob("containers/*/*/*/*.db"):
        with closing(connect(str(path))) as connection:
            connection.execute("PRAGMA busy_timeout = 20000")
            connection.execute("BEGIN IMMEDIATE")
            (trigger,) = connection.execute("SELECT sql FROM sqlite_master WHERE name = 'object_update'").fetchone()
            connection.execute("DROP TRIGGER object_update")
            connection.execute("UPDATE object SET etag = replace(etag, ?, '')", (f"; imported_id={imported_id}",))
            connection.execute(trigger)
            connection.execute("COMMIT")
