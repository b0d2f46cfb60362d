"""A logout in a cluster of several machines."""

import json
from urllib.parse import urlsplit

import pytest

from tests.cluster.test_configuration import first_decision
from tests.cluster.test_console_forwarding import send
from tests.support.console_login import login_headers
from tests.support.machines import Machines

pytestmark = [pytest.mark.cluster, pytest.mark.long]
USER = "admin:admin"


def log_in(machine):
    challenge = json.loads(send(machine.console_url, "POST", "/api/v1/challenges", body='{"user": "a:b"}')[2])
    headers = login_headers(challenge["challenge"], USER, machine.key(USER), is_signed=False)
    found = send(machine.console_url, "GET", "/auth/v1.0", headers)[1]
    return urlsplit(found["x-storage-url"]).path, {"X-Auth-Token": found["x-auth-token"]}


def test_a_logout_reaches_every_node_including_one_that_was_stopped(tmp_path):
    with Machines(tmp_path) as machines:
        first = machines.add(has_console=True)
        second, stopped = machines.add(), machines.add()
        machines.wait_for_rings()
        (path, ended), (_, other) = log_in(first), log_in(first)

        def status(machine, token):
            return first_decision(lambda: machine.raw_request("HEAD", path, headers=token)[0])

        assert all(status(each, ended) < 300 for each in (first, second, stopped))
        stopped.stop()
        assert first_decision(lambda: send(first.console_url, "DELETE", "/api/v1/session", ended)[0]) == 200
        assert [status(each, ended) for each in (first, second)] == [401, 401]
        stopped.start_unready()
        assert status(stopped, ended) == 401 and status(stopped, other) < 300
