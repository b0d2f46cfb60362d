"""`objstore import` with another account of the cluster as its Swift source."""

import time
from contextlib import closing
from functools import partial

import pytest

from objstore.proxy.middleware.signed.tempurl_signature import signed_query
from tests.functional.api import Swift
from tests.support.cluster import objstore, until
from tests.support.importing import KEY, NEW, OLD, VERSIONING, Importer, history, ok, put_setting, s3_client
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


def test_references_and_keys_of_links_end_with_the_user_who_has_imported_them(cluster, name, tmp_path):
    cluster.add_user("new:mover", KEY, ".admin")
    until(lambda: s3_client(cluster.address, "new:mover").get("/").status == 200, "the user")
    old, new = (Swift(cluster.auth_url, {"owner": (user, KEY)}) for user in (OLD, NEW))
    with closing(old), closing(new):
        ok(old.owner.put(name, headers={"X-Container-Meta-Temp-Url-Key": "key"}))
        ok(old.owner.put(name, "part/0", body=b"0"))
        ok(old.owner.put(name, "link", headers={"X-Symlink-Target": f"{name}/part/0"}))
        ok(old.owner.put(name, "joined", headers={"X-Object-Manifest": f"{name}/part/"}))
        Importer(cluster, f"swift:{cluster.auth_url}", tmp_path, login="new:mover")(name, "--final")
        ok(new.owner.put(name, "part/1", body=b"1"))
        path = f"/v1/AUTH_new/{name}/part/0"
        link = f"{path}?{signed_query('GET', path, int(time.time()) + 900, 'key', 'sha256')}"

        def statuses():
            return [cluster.raw_request("GET", link)[0], *(new.owner.get(name, it).status for it in ("link", "joined"))]

        assert statuses() == [200] * 3
        assert objstore("user", "remove", cluster.directory.root, "new:mover")[0] == 0
        until(lambda: statuses() == [401, 403, 403], "all three have ended")
