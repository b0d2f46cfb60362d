"""`objstore import` with another account of the cluster as its Swift source."""

from contextlib import closing

import pytest

from tests.functional.api import Swift
from tests.support.importing import KEY, NEW, OLD, Importer
from tests.support.swift_import import check_import

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_large_objects_symlinks_versions_and_settings_are_copied(cluster, tmp_path):
    old, new = (Swift(cluster.auth_url, {"owner": (user, KEY)}) for user in (OLD, NEW))
    with closing(old), closing(new):
        check_import(old.owner, new.owner, Importer(cluster, f"swift:{cluster.auth_url}", tmp_path))
