"""`objstore import` from OpenStack Swift itself."""

from contextlib import ExitStack, closing

import pytest

from tests.clients import swift_peer
from tests.functional.api import Swift
from tests.support.importing import KEY, NEW, Importer, import_cluster
from tests.support.ports import PortBlock
from tests.support.swift_import import check_import

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def test_large_objects_symlinks_versions_and_settings_are_copied(tmp_path):
    with ExitStack() as stack:
        ports = PortBlock()
        stack.callback(ports.release)
        peer = stack.enter_context(swift_peer.running(tmp_path / "peer", ports, ""))
        cluster = stack.enter_context(import_cluster(tmp_path / "cluster"))
        old = stack.enter_context(closing(Swift(peer.auth_url, {"owner": (swift_peer.USER, swift_peer.KEY)})))
        new = stack.enter_context(closing(Swift(cluster.auth_url, {"owner": (NEW, KEY)})))
        run = Importer(cluster, f"swift:{peer.auth_url}", tmp_path, swift_peer.USER, swift_peer.KEY)
        check_import(old.owner, new.owner, run, has_same_format=False)
