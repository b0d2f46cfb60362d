"""The reconstructor settles a PUT that a quorum has prepared, while clients may delete its container."""

from contextlib import closing

import pytest

from objstore.core.wire.container_change import CLOSED
from objstore.replication.fragments.settle import Settlement
from tests.integration.proxy.server.erasure.conftest import SMALL, Site, body_of, running
from tests.support.packed import write_only_files
from tests.support.reconstruction import CodedDrives

BODY = body_of(SMALL)


@pytest.fixture
def site(tmp_path, monkeypatch):
    write_only_files(monkeypatch)
    with running(tmp_path, 2, 2) as nodes:
        made = Site(nodes)
        made.interrupted_put(BODY, prepared=(0, 1, 2))
        yield made


def reconstruct(site):
    with closing(CodedDrives(site.nodes, commit_window="0")) as drives:
        return drives.run(site.holders[0])


def assert_rolled_back(site):
    assert [file.suffix for index in range(4) for file in site.files(index)] == [".ts"] * 4
    assert site.proxy.put(site.container).status == 201
    assert (site.get().status, site.listing()) == (404, [])


@pytest.mark.long
def test_a_completed_put_keeps_its_container_from_being_deleted(site):
    assert reconstruct(site)["committed"] == 1
    assert (site.proxy.delete(site.container).status, site.get().body) == (409, BODY)


def test_a_put_into_a_deleted_container_is_rolled_back(site):
    assert site.proxy.delete(site.container).status == 204
    assert reconstruct(site)["committed"] == 0
    assert_rolled_back(site)


@pytest.mark.long
def test_a_put_is_rolled_back_if_its_container_is_deleted_just_before_the_commit(site, monkeypatch):
    commit = Settlement._commit

    def late(*arguments):
        assert site.proxy.delete(site.container).status == 204
        return commit(*arguments)

    monkeypatch.setattr(Settlement, "_commit", late)
    reconstruct(site)
    assert_rolled_back(site)


@pytest.mark.long
def test_a_put_stays_prepared_while_its_container_is_unavailable(site):
    site.nodes.refuses = lambda kind, *_: kind == "container"
    assert reconstruct(site)["prepared"] == 1


@pytest.mark.long
def test_a_deletion_that_only_a_minority_has_rolls_nothing_back(site):
    first = site.proxy.app._services.container_place(*site.container.split("/")[2:]).primaries[0].id
    site.nodes.refuses = lambda _, node, environ: environ["REQUEST_METHOD"] == "DELETE" and node != first
    assert site.proxy.delete(site.container, {"x-timestamp": "9999999999.00000"}).status == 503
    assert reconstruct(site)["prepared"] == 1


def test_a_container_that_was_left_closed_gets_the_object(site, monkeypatch):
    monkeypatch.setattr("objstore.replication.fragments.containers._PAUSES_S", (0.0,))
    assert site.proxy.post(site.container, dict([CLOSED])).status == 204
    assert reconstruct(site)["committed"] == 1
