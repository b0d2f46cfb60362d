"""The overall progress of an import, and the responses at the real address while a takeover runs."""

import argparse
import http.client
import ssl
from contextlib import closing

import pytest

from objstore.cli.importing.overall import OverallProgress
from objstore.cli.minio.interim_server import interim_server, tls_context
from objstore.cli.terminal import CommandError
from objstore.client.transfer.workers import TransferProgress
from objstore.runtime.net.listen import is_free, listen
from tests.support.ports import PortBlock


def test_the_time_left_covers_all_buckets_and_ignores_what_an_earlier_run_has_copied():
    times = iter([0.0, 2.0, 3.0, 100.0, 100.0])
    overall = OverallProgress("moving", {"a": (400, 400 << 20), "b": (600, 600 << 20)}, lambda: next(times))
    progress = TransferProgress(files=200, size_bytes=200 << 20)
    overall.update("a", progress)
    assert overall.report()[1] == "moving: 20 %, 200 of 1000 keys, 200 MiB of 1000 MiB"
    progress.files_done = 1
    assert overall.report()[0]["seconds_left"] is None  # The first keys are slower than the rest.
    progress.files_done, progress.done_bytes = 200, 200 << 20
    overall.update("a", progress)
    assert overall.report()[1] == "moving: 40 %, 400 of 1000 keys, 400 MiB of 1000 MiB, about 5 min left"
    overall.update("a", TransferProgress(files=3))  # The final pass looks at a bucket again.
    assert overall.report()[0]["seconds_left"] == 300


@pytest.fixture
def address():
    ports = PortBlock()
    yield "127.0.0.1", ports.first
    ports.release()


@pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")
@pytest.mark.parametrize("has_tls", [False, True])
def test_only_liveness_succeeds_and_clients_learn_the_progress(address, has_tls):
    def request(method, path, body=None):
        unverified = {"context": ssl._create_unverified_context()} if has_tls else {}
        kind = http.client.HTTPSConnection if has_tls else http.client.HTTPConnection
        with closing(kind(*address, timeout=60, **unverified)) as connection:
            connection.request(method, path, body)
            response = connection.getresponse()
            return response.status, response.read()

    options = argparse.Namespace(
        tls_cert="", tls_key="", tls_self_signed=has_tls, tls_names=None, no_tls=False, bind="127.0.0.1"
    )
    with interim_server([address], tls_context(options)) as show:
        show("moving: 5 % <of all>")
        paths = ("/health/live", "/minio/health/live", "/health/ready", "/minio/health/cluster", "/healthcheck")
        assert [request("GET", path)[0] for path in paths] == [200, 200, 503, 503, 503]
        status, body = request("PUT", "/health/live", bytes(4 << 20))
        assert status == 503 and b"<Code>ServiceUnavailable<" in body and b"(moving: 5 % &lt;of all&gt;)" in body
    assert is_free(address)


def test_a_taken_address_is_refused_before_the_import(address):
    with closing(listen(address)), pytest.raises(CommandError, match="stop MinIO"), interim_server([address], None):
        pass
