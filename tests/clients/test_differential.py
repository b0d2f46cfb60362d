"""Sends the same generated requests to `objstore server` and to MinIO, and compares their statuses and error codes.

Every operation is varied (differential/cases.py), signed in both versions, and sent directly and through nginx. A
difference must be fixed, or listed in differential/known.py. An entry there that explains nothing fails the test too.
"""

import re
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from random import Random

import pytest

from tests.clients.differential.cases import Store, cases_of, malformed_case
from tests.clients.differential.known import KNOWN, OK, REPEATED_AS_AT_AWS
from tests.clients.differential.operations import OPERATIONS
from tests.s3.minio import KMS_KEY
from tests.support.cluster import until
from tests.support.minio_start import DEFAULT_KEYS, Container
from tests.support.packages import programs

pytestmark = [pytest.mark.cluster, pytest.mark.long]
NGINX = """
daemon off; master_process off; pid nginx.pid; error_log stderr;
events {}
http {
    access_log off;
    client_body_temp_path body; proxy_temp_path proxy;
    fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
    server { listen 127.0.0.1:%d; location / { proxy_pass %s; proxy_set_header Host $http_host; } }
}
"""
"""The least that users configure. nginx then buffers bodies, responds to Expect, and speaks HTTP/1.0 to the store."""


@contextmanager
def nginx_before(container):
    """Yields its address."""
    folder, address = container.folder / "nginx", ("127.0.0.1", container.ports.first + 5)
    folder.mkdir()
    (folder / "nginx.conf").write_text(NGINX % (address[1], container.url))
    command = [programs({"nginx": "nginx"})["nginx"], "-e", "stderr", "-p", folder, "-c", folder / "nginx.conf"]

    def is_listening():
        assert process.poll() is None, (folder / "output").read_text()
        with socket.socket() as probe:
            return probe.connect_ex(address) == 0

    with (folder / "output").open("wb") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
        try:
            until(is_listening, "nginx listens")
            yield address
        finally:
            process.terminate()


def is_server_error(outcome):
    return outcome.startswith("5") and not outcome.startswith("501")


@pytest.fixture
def stores(tmp_path):
    """The clients of each store, by route."""
    with ExitStack() as stack:
        found = []
        for name, variables in [("objstore", {}), ("minio", {"MINIO_KMS_SECRET_KEY": f"{KMS_KEY}:{'A' * 43}="})]:
            (tmp_path / name).mkdir()
            container = stack.enter_context(Container(name, tmp_path / name))
            stack.enter_context(container.running("server", tmp_path / name / "data", **variables))
            direct = container.client(*DEFAULT_KEYS)
            found.append(
                {"direct": direct, "nginx": replace(direct, address=stack.enter_context(nginx_before(container)))}
            )
        yield found


@pytest.mark.parametrize("route", ["direct", "nginx"])
@pytest.mark.parametrize("version", [4, 2], ids=["v4", "v2"])
def test_every_difference_from_minio_has_a_reason(stores, version, route):
    cases = {operation: list(cases_of(operation)) for operation in OPERATIONS}

    def outcomes(clients):
        found = {}
        for variations in cases.values():
            store = Store(clients["direct"], clients[route], version)
            found |= {case.name: store.outcome(case) for case in variations}
        return found

    with ThreadPoolExecutor() as pool:
        ours, minio = pool.map(outcomes, stores)
    differences = [(name, ours[name], minio[name]) for name in ours if ours[name] != minio[name]]
    known = [each for each in KNOWN if each.only in ("", f"v{version}", route)]
    print(f"{len(ours)} requests, {len(differences)} differences")
    problems = [
        *(f"{name}: {outcome}" for name, outcome in ours.items() if is_server_error(outcome)),
        *(
            "{}: objstore {}, MinIO {}".format(*each)
            for each in differences
            if not any(k.explains(*each) for k in known)
        ),
        *(f"no longer true: {each.reason}" for each in known if not any(each.explains(*d) for d in differences)),
    ]
    assert not problems, "\n".join(problems)


def test_a_client_that_has_lost_a_response_can_repeat_its_request(stores):
    """The second response must be a success or MinIO's, unless AWS documents another."""
    changes = [name for name, each in OPERATIONS.items() if not each.line.startswith(("GET", "HEAD"))]
    cases = [case for name in changes for case in cases_of(name) if case.name.endswith((" plain", " present"))]

    def outcomes(clients):
        store = Store(clients["direct"], clients["direct"], 4)
        return {case.name: (store.outcome(case), store.outcome(case, is_repeated=True)) for case in cases}

    with ThreadPoolExecutor() as pool:
        ours, minio = pool.map(outcomes, stores)
    refused = {name: second for name, (first, second) in ours.items() if re.fullmatch(OK, first) and second != first}
    unlike = {name: second for name, second in refused.items() if second != minio[name][1]}
    assert unlike == REPEATED_AS_AT_AWS


@pytest.mark.parametrize("version", [4, 2, 0], ids=["v4", "v2", "unsigned"])
def test_no_malformed_request_gives_500(tmp_path, version):
    random = Random(version)
    with Container("objstore", tmp_path) as container, container.running("server", tmp_path / "data"):
        client = container.client(*DEFAULT_KEYS)
        for _ in range(30):
            store = Store(client, client, version)
            for case in (malformed_case(random) for _ in range(50)):
                assert not is_server_error(store.outcome(case)), case
