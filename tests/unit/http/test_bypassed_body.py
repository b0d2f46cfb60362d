"""The bytes of a body that arrive through shared memory count as if they had been read."""

from contextlib import nullcontext

import pytest

from objstore.core.errors import ClientTooSlow
from objstore.http.protocol.framing import FramingLimits
from objstore.http.server import minimum_rate
from objstore.http.server.input import RequestInput


class OneBytePerSecond:
    now_s = 0.0

    def recv(self, size, timeout_s):
        self.now_s += 1
        return b"x"


@pytest.mark.parametrize(("bypassed", "outcome"), [(1000, nullcontext()), (10, pytest.raises(ClientTooSlow))])
def test_bypassed_bytes_count_towards_the_size_and_the_minimum_rate(bypassed, outcome, monkeypatch):
    stream = OneBytePerSecond()
    monkeypatch.setattr(minimum_rate, "monotonic", lambda: stream.now_s)
    rate = minimum_rate.MinimumRateBody(stream, 1000, 3)
    body = RequestInput(rate, 10, b"", FramingLimits(), 60, expects_continue=False, rate=rate)
    with outcome:
        while body.read_some(1):
            body.count_bypassed(bypassed)
        assert body.received == 10 * (1 + bypassed)
