"""A write whose quorum is late waits for its records, and one that has a quorum does not."""

from types import SimpleNamespace

import pytest

from objstore.http.client import write_channels
from objstore.proxy.server.write import batched_write


@pytest.mark.parametrize(
    ("is_strong", "prompt_count", "later_count", "awaited"),
    [
        pytest.param(True, 3, 0, [3], id="all are prompt"),
        pytest.param(True, 2, 0, [3], id="a minority is late"),
        pytest.param(True, 0, 2, [3, 2, 1], id="a quorum is late, and the rest gets more time"),
        pytest.param(True, 1, 0, [3, 1], id="the quorum never responds"),
        pytest.param(False, 0, 0, [3], id="handoffs can form the quorum"),
    ],
)
def test_the_number_of_results_that_each_wait_needs(monkeypatch, is_strong, prompt_count, later_count, awaited):
    arrivals, waits = iter([prompt_count, later_count, 0]), []

    def wait(calls, timeout_s, enough=0):
        waits.append(enough or len(calls))
        for call in calls[: next(arrivals)]:
            call.status = 201

    for module in (batched_write, write_channels):
        monkeypatch.setattr(module, "wait_for_results", wait)
    write = SimpleNamespace(
        quorum=SimpleNamespace(is_strong=is_strong, quorum=2),
        replicas=SimpleNamespace(count=3),
        times=SimpleNamespace(answer_s=10.0),
    )
    batched_write.await_records(write, [SimpleNamespace(status=None) for _ in range(3)])
    assert waits == awaited
