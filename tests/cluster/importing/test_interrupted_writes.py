"""A write of the import has stored its version, and has then failed before it made the version current."""

import sqlite3
from contextlib import closing
from functools import partial

import pytest

from tests.functional.api import Swift
from tests.support.importing import KEY, NEW, VERSIONING, Importer, history, import_cluster, ok, put_setting

pytestmark = [pytest.mark.cluster, pytest.mark.long]
STEPS = {"first": [b"1"], "later": [b"1", b"2"], "deleted": [b"1", None], "complete": [b"1", b"2"]}
"""The writes of each key. None is a DELETE."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Only in Swift's format is making a version current a separate step."""
    with import_cluster(tmp_path_factory.mktemp("import") / "cluster", stored_format=4) as cluster:
        yield cluster


@pytest.mark.parametrize("api", ["s3", "swift"])
def test_a_version_that_did_not_become_current_is_copied_again(cluster, old, new, name, tmp_path, api):
    importer = Importer(cluster, cluster.endpoint if api == "s3" else f"swift:{cluster.auth_url}", tmp_path)
    copy = f"{name}-copy" if api == "s3" else name  # A Swift container keeps its name.
    run = partial(importer, f"{name}={copy}", "--state", tmp_path / "state")
    ok(old.put(f"/{name}"))
    put_setting(old, f"/{name}?versioning", VERSIONING.format("Enabled"))
    ids = {}
    for key, bodies in STEPS.items():
        for body in bodies:
            response = ok(old.put(f"/{name}/{key}", body) if body else old.delete(f"/{name}/{key}"))
            ids.setdefault(key, []).append(response.headers["x-amz-version-id"])
    assert run() == {"copied": 7}

    with closing(Swift(cluster.auth_url, {"owner": (NEW, KEY)})) as swift:
        ok(swift.owner.delete(copy, "first", query="version-id=null"))
        for key in ("later", "deleted"):
            ok(swift.owner.put(copy, key, query=f"version-id={ids[key][0]}"))
    with closing(sqlite3.connect(tmp_path / "state")) as journal, journal:
        for each in ids.values():
            journal.execute("UPDATE records SET destination_id = '' WHERE destination_id = ?", each[-1:])

    assert run() == {"copied": 3, "removed": 3, "unchanged": 7}
    found = {key: new.get(f"/{copy}/{key}") for key in STEPS}
    assert {key: each.body if each.status == 200 else None for key, each in found.items()} == {
        key: bodies[-1] for key, bodies in STEPS.items()
    }
    assert history(new, copy) == history(old, name)
    assert found["complete"].headers["x-amz-version-id"] == ids["complete"][-1]
    assert run() == {"unchanged": 7}
