"""A site that starts as the active one asks the other, which serves on a real socket, before it changes anything."""

from contextlib import contextmanager
from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from objstore.admin.node.site import SiteGuard
from objstore.client import site_role_check
from objstore.cluster.configuration.document import ClusterConfig
from objstore.cluster.configuration.record import ConfigRecord, write_record
from objstore.cluster.directory import ClusterDirectory
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import call, child_environ
from objstore.jobs.lifecycle.candidate import PROTECTED
from objstore.jobs.lifecycle.removal import LifecycleRemover
from objstore.runtime.config.site import ACTIVE, PAUSED, SITE_ENTRY, STANDBY, SiteFile, SitePairing
from tests.support.http import PATIENCE_S, running_server, unanswering_address, wait_until

OWN = SitePairing(ACTIVE, "pair", "secret", "own", "other", is_primary=True, epoch=1)


@pytest.fixture(autouse=True)
def timing(monkeypatch):
    monkeypatch.setattr(site_role_check, "WAIT_S", PATIENCE_S)
    monkeypatch.setattr(site_role_check, "RETRY_S", 0)


def site(root, pairing):
    directory = ClusterDirectory(root)
    directory.etc.mkdir(parents=True)
    write_record(directory, ConfigRecord(ClusterConfig().changed({SITE_ENTRY: pairing.dump()}, "test", 1)))
    return directory


@contextmanager
def beside(tmp_path, role, epoch, refusals=()):
    """Yields the directory of the starting site. The other responds with the statuses in `refusals` first."""
    other = SitePairing(role, "pair", "secret", "other", "own", epoch=epoch)
    guard, left = SiteGuard(Response(200), site(tmp_path / "other", other)), list(refusals)
    with running_server(lambda *request: (Response(left.pop()) if left else guard)(*request)) as server:
        yield site(tmp_path / "own", replace(OWN, other_url=f"http://127.0.0.1:{server.port}"))


def status_of(guard, method="PUT"):
    return call(guard, child_environ({}, method, "/v1/a/b/o", source="test", body=b"")).status


@pytest.mark.parametrize(
    ("role", "epoch", "refusals", "status"),
    [
        (ACTIVE, 2, [], 503),
        (PAUSED, 2, [], 503),
        (STANDBY, 1, [], 200),
        (ACTIVE, 1, [], 200),
        pytest.param(ACTIVE, 2, [503, 503], 503, id="the other site is starting too"),
    ],
)
def test_the_first_write_is_refused_if_the_other_site_has_taken_over(tmp_path, role, epoch, refusals, status):
    with beside(tmp_path, role, epoch, refusals) as directory:
        guard = SiteGuard(Response(200), directory)
        assert [status_of(guard), status_of(guard, "GET"), status_of(guard)] == [status, 200, status]


def test_a_site_serves_without_a_response(tmp_path, monkeypatch):
    monkeypatch.setattr(site_role_check, "WAIT_S", 0.05)
    with unanswering_address() as (host, port):
        directory = site(tmp_path, replace(OWN, other_url=f"http://{host}:{port}"))
        assert status_of(SiteGuard(Response(200), directory)) == 200


def test_a_site_that_got_no_role_asks_again_while_it_serves(tmp_path):
    with beside(tmp_path, ACTIVE, 2, [404]) as directory:
        guard = SiteGuard(Response(200), directory)
        assert status_of(guard) == 200
        wait_until(lambda: status_of(guard) == 503)


@pytest.mark.parametrize(("role", "epoch", "outcome"), [(ACTIVE, 2, PROTECTED), (STANDBY, 1, "removed")])
def test_lifecycle_rules_wait_for_the_role_too(tmp_path, monkeypatch, role, epoch, outcome):
    monkeypatch.setattr(LifecycleRemover, "_remove", lambda remover, candidate: "removed")
    with beside(tmp_path, role, epoch) as directory:
        remover = LifecycleRemover(MagicMock(), MagicMock(), MagicMock(), MagicMock(), site=SiteFile(directory.etc))
        assert remover.remove(MagicMock(), MagicMock()) == outcome
