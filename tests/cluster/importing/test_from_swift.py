"""`objstore import` with another account of the cluster as its Swift source."""

from contextlib import closing
from functools import partial

import pytest

from tests.functional.api import Swift
from tests.support.importing import KEY, NEW, OLD, VERSIONING, Importer, history, ok, put_setting
from tests.support.swift_import import check_import

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_large_objects_symlinks_versions_and_settings_are_copied(cluster, tmp_path):
    old, new = (Swift(cluster.auth_url, {"owner": (user, KEY)}) for user in (OLD, NEW))
    with closing(old), closing(new):
        check_import(old.owner, new.owner, Importer(cluster, f"swift:{cluster.auth_url}", tmp_path))


def test_a_key_is_still_copied_after_the_source_has_lost_its_newest_version(cluster, old, new, name, tmp_path):
    run = partial(Importer(cluster, f"swift:{cluster.auth_url}", tmp_path), name)
    ok(old.put(f"/{name}"))
    put_setting(old, f"/{name}?versioning", VERSIONING.format("Enabled"))
    _, newest = (ok(old.put(f"/{name}/key", body)).headers["x-amz-version-id"] for body in (b"1", b"2"))
    assert run() == {"copied": 2}

    ok(old.delete(f"/{name}/key?versionId={newest}"))
    run()
    assert (new.get(f"/{name}/key").body, history(new, name)) == (b"1", history(old, name))
    ok(old.put(f"/{name}/key", b"3"))
    assert run() == {"copied": 1, "unchanged": 1}
