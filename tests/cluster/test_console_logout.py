"""A logout in a cluster of several machines."""

import json
import time
from functools import partial
from urllib.parse import urlsplit

import pytest

from objstore.admin.configuration.replica import ConfigReplica, send_to_others
from objstore.admin.logout import log_out
from objstore.cluster.configuration.console_sessions import LOGOUTS_ENTRY, LogoutList
from objstore.cluster.configuration.record import read_record
from objstore.proxy.server.console_sessions import ConsoleSessions
from objstore.proxy.server.register import RegisterUnavailable
from objstore.runtime.config.cluster import load_cluster
from tests.cluster.test_configuration import first_decision
from tests.cluster.test_console_forwarding import send
from tests.support.console_login import login_headers
from tests.support.peer_nodes import three_peers, wait_until_settled

pytestmark = [pytest.mark.cluster, pytest.mark.long]
USER = "admin:admin"


def log_in(machine):
    challenge = json.loads(send(machine.console_url, "POST", "/api/v1/challenges", body='{"user": "a:b"}')[2])
    headers = login_headers(challenge["challenge"], USER, machine.key(USER), is_signed=False)
    found = send(machine.console_url, "GET", "/auth/v1.0", headers)[1]
    return urlsplit(found["x-storage-url"]).path, {"X-Auth-Token": found["x-auth-token"]}


def refuse(*_):
    raise RegisterUnavailable("status 507")


def test_a_logout_reaches_every_node_without_the_register_and_one_that_was_stopped(tmp_path, monkeypatch):
    with three_peers(tmp_path, has_console=True) as machines:
        first, second, stopped = machines
        wait_until_settled(machines)
        (path, unstored), (_, ended), (_, other) = (log_in(first) for _ in range(3))

        def is_valid(machine, token):
            return first_decision(lambda: machine.raw_request("HEAD", path, headers=token)[0]) != 401

        assert all(is_valid(each, unstored) for each in machines)
        session = ConsoleSessions(load_cluster(first.directory.etc)).session_of(unstored["X-Auth-Token"])
        monkeypatch.setattr(ConfigReplica, "synchronize", refuse)
        assert log_out(first.directory, session) == []
        monkeypatch.undo()
        assert not any(is_valid(each, unstored) for each in machines)

        stopped.stop()
        status, _, body = send(second.console_url, "DELETE", "/api/v1/session", ended)
        assert (status, json.loads(body)) == (200, {"missed_nodes": []})
        assert not is_valid(first, ended) and not is_valid(second, ended)
        stopped.start_unready()
        assert [is_valid(stopped, token) for token in (ended, unstored, other)] == [False, False, True]


def test_a_logout_without_the_register_outlasts_one_of_a_node_that_has_missed_it(tmp_path, monkeypatch):
    with three_peers(tmp_path, has_console=True) as machines:
        first, second, cut_off = machines
        wait_until_settled(machines)
        (path, unstored), (_, ended) = (log_in(first) for _ in range(2))
        sessions = ConsoleSessions(load_cluster(first.directory.etc))
        stale = read_record(cut_off.directory).config
        monkeypatch.setattr(ConfigReplica, "synchronize", refuse)
        assert log_out(first.directory, sessions.session_of(unstored["X-Auth-Token"])) == []
        monkeypatch.undo()

        # This is what a node sends that has applied the later logout to the configuration without the earlier one.
        logouts = LogoutList().with_ended(sessions.session_of(ended["X-Auth-Token"]))
        later = stale.changed({LOGOUTS_ENTRY: logouts.dump()}, "the console", int(time.time()) + 1)
        assert len(send_to_others(cut_off.directory, later)[0]) == 2
        for machine in (first, second):
            requests = (partial(machine.raw_request, "HEAD", path, headers=token) for token in (unstored, ended))
            assert [first_decision(lambda each=each: each()[0]) for each in requests] == [401, 401]
