"""The overall progress of an import, and the responses at the real address while a takeover runs."""

import argparse
import http.client
import io
import ssl
from contextlib import closing

import pytest

from objstore.admin.node.interim_server import interim_server
from objstore.cli.importing.display import ImportDisplay
from objstore.cli.importing.overall import OverallProgress
from objstore.cli.minio.copying import TakeoverRun, tls_context
from objstore.cli.terminal import CommandError, Terminal
from objstore.client.transfer.workers import TransferProgress
from objstore.runtime.net.listen import is_free, listen
from tests.support.clock import SimClock
from tests.support.ports import PortBlock

WITHOUT_TLS = {"tls_cert": "", "tls_key": "", "tls_self_signed": False, "tls_names": None, "no_tls": False}


def test_the_time_left_covers_all_buckets_and_ignores_what_an_earlier_run_has_copied():
    clock = SimClock(0.0)
    overall = OverallProgress("moving", {"a": (400, 400 << 20), "b": (600, 600 << 20)}, clock.monotonic)
    progress = TransferProgress(files=200, size_bytes=200 << 20)
    overall.update("a", progress)
    assert overall.report()[1] == "moving: 20 %, 200 of 1000 keys, 200 MiB of 1000 MiB"
    clock.seconds, progress.files_done = 3.0, 1
    overall.update("a", progress)
    assert overall.report()[0]["seconds_left"] is None  # The first keys are slower than the rest.
    clock.seconds, progress.files_done, progress.done_bytes = 100.0, 200, 200 << 20
    overall.update("a", progress)
    assert overall.report()[1] == "moving: 40 %, 400 of 1000 keys, 400 MiB of 1000 MiB, about 5 min left"
    overall.update("a", TransferProgress(files=3))  # The final pass looks at a bucket again.
    assert overall.report()[0]["seconds_left"] == 300


@pytest.mark.parametrize("listing_count", [1, 2])
@pytest.mark.parametrize(
    "sizes",
    [[1_000_000], [10, 1_000_000], [500_000, 10, 500_000], [10] * 1000, [5000] * 100],
    ids=["one large", "small first", "two large", "many tiny", "many small"],
)
def test_the_time_left_is_close_although_listings_interrupt_the_copies(sizes, listing_count):
    clock, estimates = SimClock(0.0), []
    overall = OverallProgress(
        "importing", {str(at): (keys, keys * 4096) for at, keys in enumerate(sizes)}, clock.monotonic
    )
    for at, keys in enumerate(sizes):
        for planned in (keys, 0)[:listing_count]:
            clock.seconds += 0.1 + keys * 0.00012
            progress = TransferProgress(files=planned, size_bytes=planned * 4096)
            for done in (*range(1, planned, 2000), planned):
                clock.seconds += (done - progress.files_done) * 0.0024
                progress.files_done, progress.done_bytes = done, done * 4096
                overall.update(str(at), progress)
                estimates.append((clock.seconds, overall.report()[0]["seconds_left"]))
        overall.finish(str(at))
    errors = [abs(at_s + left_s - clock.seconds) for at_s, left_s in estimates if left_s is not None]
    assert len(errors) > 0.85 * len(estimates)
    assert max(errors) < 0.06 * clock.seconds


def test_clients_get_no_outdated_estimate_during_a_listing():
    display, lines = ImportDisplay(Terminal(io.StringIO(), io.StringIO(), {}), is_json=False, is_dry=False), []
    display.overall, display.on_progress = OverallProgress("importing", {"a": (2, 2048)}), lines.append
    display.overall.update("a", TransferProgress(files=2, size_bytes=2048, files_done=2, done_bytes=2048))
    display.listing("a", 0)
    assert lines == ["importing: 100 %, 2 of 2 keys, 2 KiB of 2 KiB, comparing the listings"]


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

    options = argparse.Namespace(**WITHOUT_TLS | {"tls_self_signed": has_tls}, bind="127.0.0.1")
    with interim_server([address], tls_context(options), "busy") as show:
        show("moving: 5 % <of all>")
        paths = ("/health/live", "/minio/health/live", "/health/ready", "/minio/health/cluster", "/healthcheck")
        assert [request("GET", path)[0] for path in paths] == [200, 200, 503, 503, 503]
        status, body = request("PUT", "/health/live", bytes(4 << 20))
        assert status == 503 and b"<Code>ServiceUnavailable<" in body and b"(moving: 5 % &lt;of all&gt;)" in body
    assert is_free(address)


def test_a_taken_address_is_refused_before_the_import(address):
    options = argparse.Namespace(bind=address[0], port=address[1], no_console=True, **WITHOUT_TLS)
    responding = TakeoverRun.responding(argparse.Namespace(options=options))
    with closing(listen(address)), pytest.raises(CommandError, match="stop MinIO"), responding:
        pass
