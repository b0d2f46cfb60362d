"""The import, replication and restores report a key that drop_leading_slash would merge with another one."""

import json
import time

import pytest

from tests.clients.test_copy_targets import Copy
from tests.support.cluster import objstore, until
from tests.support.copying import Relay
from tests.support.importing import KEY, NEW, OLD, VERSIONING, Importer, import_cluster, ok, put_setting, s3_client

pytestmark = [pytest.mark.cluster, pytest.mark.long]
BODIES = {"a": b"plain", "/a": b"slash", "/only": b"alone"}


def fill(client, bucket, *, is_versioned):
    ok(client.put(f"/{bucket}"))
    if is_versioned:
        put_setting(client, f"/{bucket}?versioning", VERSIONING.format("Enabled"))
    for key, body in BODIES.items():
        ok(client.put(f"/{bucket}/{key}", body))


@pytest.fixture(scope="module")
def source(tmp_path_factory):
    with import_cluster(tmp_path_factory.mktemp("source") / "cluster") as cluster:
        yield cluster


@pytest.fixture(scope="module")
def dropping(tmp_path_factory):
    """A cluster whose bucket `earlier` has versions from before the setting. Yields it and the time of those."""
    with import_cluster(tmp_path_factory.mktemp("dropping") / "cluster") as cluster:
        client = s3_client(cluster.address, NEW)
        fill(client, "earlier", is_versioned=True)
        at = f"{time.time():.5f}"
        for key in BODIES:
            ok(client.put(f"/earlier/{key}", b"later"))
        assert objstore("config", "set", cluster.directory.root, "drop_leading_slash=yes")[0] == 0
        until(lambda: client.get("/earlier//only").status == 404, "the setting applies")
        yield cluster, at


def versions(client, bucket):
    return ok(client.get(f"/{bucket}", versions="")).texts("Version/Key")


@pytest.mark.parametrize("is_versioned", [False, True])
@pytest.mark.parametrize("api", ["s3", "swift"])
def test_the_import_and_its_dry_run_report_the_keys(source, dropping, tmp_path, api, is_versioned):
    bucket, (cluster, _) = f"{api}-{is_versioned}".lower(), dropping
    fill(s3_client(source.address, OLD), bucket, is_versioned=is_versioned)
    importer = Importer(cluster, source.endpoint if api == "s3" else f"swift:{source.auth_url}", tmp_path)
    reasons = importer.rehearsed(bucket, code=3)["reasons"]
    assert [each.partition(" in the")[0] for each in reasons] == [
        "/a: '/a' would collide with 'a'",
        "/only: '/only' would collide with 'only'",
    ]
    client = s3_client(cluster.address, NEW)
    assert (versions(client, bucket), client.get(f"/{bucket}/a").body) == (["a"], b"plain")


@pytest.mark.parametrize("api", ["objstore", "swift"])
def test_replication_by_plain_requests_refuses_the_key(dropping, api):
    with Relay(dropping[0].address) as relay:
        copy = Copy((api, dropping[0].address, NEW), relay)
        source = copy.create()
        assert (
            copy(source.put("k", b"plain"), source.put("/k", b"slash"), source.mark("/k")) == "applied refused refused"
        )
        assert copy.bodies() == [b"plain"]


@pytest.mark.parametrize("into", ["", "rescued"])
def test_a_restore_reports_the_keys_and_restores_the_others(dropping, tmp_path, into):
    cluster, at = dropping
    words = ["restore", "earlier", "--to", at, "-y", "--json", *(["--into", into] if into else [])]
    code, output, errors = objstore(*words, environ=Importer(cluster, "", tmp_path, key=KEY).environ)
    assert (code, json.loads(output.splitlines()[-1])) == (1, {"restored": 1, "left_out": 0, "failed": 2})
    assert "'/a' would collide with 'a'" in errors
    client = s3_client(cluster.address, NEW)
    assert client.get(f"/{into or 'earlier'}/a").body == b"plain"
    assert versions(client, into or "earlier").count("a") == (1 if into else 3)
